"""What the command says to the words that people try first."""

import unittest

from tests.command.setup.newcomer import EVENT, Newcomer, Receiver

STORE = ("--store", "sqlite:a.db")


class WrongWords(Newcomer):
    def with_event(self):
        self.waybill("init", *STORE)
        self.waybill("put", *STORE, stdin=EVENT)

    def test_a_wrong_command_or_flag_is_refused_with_a_suggestion_of_the_right_one(self):
        self.with_event()
        for words, advice in [
            ("ls", "did you mean 'list'?"),
            ("dashboard", "`waybill serve` has the dashboard"),
            ("list -o json", "--json prints them as JSON"),
            ("stats --db a.db", "did you mean '--store'?"),
            ("relay --once", "did you mean '--drain'?"),
            ("relay --rate 5", 'a [[route]] of --config, as in rate = "100/s"'),
            ("relay --breaker 1s,2s", "breaker is a key of a [[route]]"),
            ("relay --max-attempts 3", "max_retry_count"),
            ("list --rate 5", "see --help"),
            ("init --time-zone UTC", "?time_zone=… is an option of a store's URL"),
            ("init orders.db", "did you mean --store sqlite:orders.db?"),
            ("init mysql://app:hunter2@127.0.0.1/shop", "did you mean --store 'mysql://app:***@127.0.0.1/shop'?"),
            ("relay waybill.toml", "did you mean -c waybill.toml?"),
            ("relay stdout:", "did you mean --to stdout:?"),
            ("list dead", "did you mean --status dead?"),
            ("stats --store sqlite3:a.db", "SQLite is sqlite:PATH"),
            ("relay --store sqlite:a.db --to rabbitmq://127.0.0.1/shop", "RabbitMQ is amqp://"),
            ("consume --store sqlite:a.db rabbitmq://127.0.0.1/shop", "RabbitMQ is amqp://"),
            ("relay --store sqlite:a.db --check --to http://127.0.0.1/hook?code=hunter2",
             'query = "a=1&b=2" in a [[route]]'),
        ]:
            with self.subTest(words):
                said = self.refusal(*words.split())
                self.assertIn(advice, said)
                self.assertNotIn("hunter2", said)

    def test_version_works_as_a_command_as_well_as_a_flag(self):
        self.assertRegex(self.waybill("version").stdout, r"^waybill \d+\.\d+")
        self.assertEqual(self.waybill("version").stdout, self.waybill("--version").stdout)

    def test_a_configuration_file_in_the_current_folder_is_suggested_but_not_read(self):
        (self.folder / "waybill.toml").write_text('store = "sqlite:a.db"')
        self.assertIn("add -c waybill.toml", self.refusal("init"))
        self.assertEqual(self.files(), ["waybill.toml"])
        self.waybill("init", "-c", "waybill.toml")
        self.assertIn("a.db", self.files())

    def test_a_key_in_the_wrong_section_is_refused_with_the_right_section(self):
        route = '[[route]]\nto = "stdout:"\n'
        for text, advice in [(route + 'order = "aggregate"', "order belongs in [relay]"),
                             (route + 'store = "sqlite:a.db"', "store belongs at the top of the file"),
                             (route + 'pause-after = "1h"', "did you mean 'pause_after'?"),
                             (route + 'verify = "no"', "?verify=… is an option of a destination's URL"),
                             ('[relay]\npurge_after = "1d"', "did you mean 'purge-after'?"),
                             ('[relay]\nrate = "1/s"', "a rate belongs to a [[route]]")]:
            with self.subTest(text):
                (self.folder / "a.toml").write_text(text)
                self.assertIn(advice, self.refusal("relay", "-c", "a.toml"))

    def test_giving_a_row_id_instead_of_an_event_number_suggests_the_number_and_changes_nothing(self):
        self.with_event()
        for verb in ("show", "cancel"):
            self.assertIn("1 is an id; give that event's number instead: E1", self.refusal(verb, *STORE, "1", status=1))
        self.assertNotIn("is an id", self.refusal("show", *STORE, "2", status=1))
        self.assertIn("`waybill retry --status dead`", self.refusal("retry", *STORE, "dead", status=1))
        self.assertIn("pending", self.waybill("list", *STORE).stdout)

    def test_an_unroutable_event_is_logged_once_with_its_topic(self):
        self.with_event()
        said = self.waybill("relay", *STORE, "--to", "invoices=stdout:", "--drain").stderr
        self.assertEqual(said.count("unroutable"), 1, said)
        self.assertIn("1 event unroutable: no route takes MQ:orders", said)

    def test_the_query_key_of_a_route_is_appended_to_the_url_unchanged(self):
        self.with_event()
        receiver = self.enterContext(Receiver())
        (self.folder / "a.toml").write_text(f'[[route]]\nto = "{receiver.url}/hook"\nquery = "code=a%2Bb&v=2"')
        self.waybill("relay", *STORE, "-c", "a.toml", "--drain")
        self.assertEqual([request.path for request in receiver.requests], ["/hook?code=a%2Bb&v=2"])

    def test_the_help_of_a_subcommand_lists_only_the_flags_of_that_subcommand(self):
        text = self.waybill("subscriptions", "add", "--help").stdout
        for flag in ("--to ", "--from ", "--secret-file ", "--store "):
            self.assertIn(flag, text)
        for flag in ("--overlap", "--unset", "--reason", "--payload"):
            self.assertNotIn(flag, text)
            self.assertIn(flag, self.waybill("subscriptions", "--help").stdout)
        self.assertEqual(self.waybill("help", "subscriptions", "add").stdout, text)


if __name__ == "__main__":
    unittest.main()
