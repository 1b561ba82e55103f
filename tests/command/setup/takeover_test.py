"""How `waybill setup` takes over from a connector, which only its traces stand for here. The argument names the class
to run. tests/integration/log/admin/takeover.py has the real one."""

import contextlib
import json
import unittest
from urllib.parse import parse_qsl, urlsplit

from tests.command.setup.newcomer import (DEBEZIUM, LOG_OPTIONS, TOOLS, Newcomer, Server, changed, new_folder, run, sql,
                                          unique_name)


class Shop(Newcomer):
    """The table has the event 0, which the connector has sent."""

    kind = None

    @classmethod
    def setUpClass(cls):
        cls.servers = cls.enterClassContext(contextlib.ExitStack())
        cls.server = Server.of(cls.servers, cls.kind, *LOG_OPTIONS[cls.kind]).start()

    def setUp(self):
        super().setUp()
        self.name = unique_name()
        self.server.sql(f"CREATE DATABASE {self.name}")
        self.url = changed(self.server.url, database=self.name)
        sql(self.url, f"CREATE TABLE outboxevent {DEBEZIUM}")
        sql(self.url, "INSERT INTO outboxevent VALUES ('0', 'order', '17', 'Paid', '0')")

    def write(self, number):
        sql(self.url, f"INSERT INTO outboxevent VALUES ('{number}', 'order', '17', 'Paid', '{number}')")
        sql(self.url, f"DELETE FROM outboxevent WHERE id = '{number}'")

    def assert_overlaps(self, answer):
        self.assertIn("until it has sent all", answer["before_relay"][0])
        for command in answer["next"][:-1]:
            self.follow(command)
        self.write(1)
        self.assertEqual(self.follow(answer["next"][-1], "--drain").stdout, "1\n")


class Postgres(Shop):
    kind = "postgres"

    def connect(self, prefix="debezium", publication="dbz_publication", plugin="pgoutput", tables="ALL TABLES"):
        """Returns the slot's name."""
        sql(self.url, f"CREATE PUBLICATION {publication} FOR {tables}")
        sql(self.url, f"SELECT pg_create_logical_replication_slot('{prefix}_{self.name}', '{plugin}')")
        return f"{prefix}_{self.name}"

    def test_the_slot_of_a_debezium_connector_is_taken_over_with_its_unsent_events(self):
        self.connect()
        self.write(1)
        answer, settings = self.set_up(self.url), self.settings()
        self.assertIn("stop the connector", answer["before_relay"][0])
        self.assertEqual(self.delivered(answer), [1])
        self.set_up(self.url, "stdout:?format=payload", "--force")
        self.assertEqual(self.settings(), settings)

    def test_setup_asks_for_the_slot_and_publication_when_they_are_ambiguous(self):
        slot = self.connect("orders", "one")
        self.assertIn(f"slot={slot}", self.refusal("setup", "--store", self.url, "--to", "stdout:"))
        self.connect("stock", "two")
        self.write(1)
        self.assertIn("publication=one or publication=two",
                      self.refusal("setup", "--store", changed(self.url, slot=slot), "--to", "stdout:"))
        self.assertEqual(self.delivered(self.set_up(changed(self.url, slot=slot, publication="one"))), [1])

    def test_a_connector_that_captures_other_tables_is_not_taken_over(self):
        sql(self.url, "CREATE TABLE stock (n integer)")
        self.connect(tables="TABLE stock")
        self.assertEqual(self.delivered(self.set_up(self.url)), [0])

    def test_a_slot_of_another_plugin_gets_a_new_slot_beside_it_and_advice_to_let_the_connector_finish(self):
        self.connect(plugin="test_decoding")
        self.assert_overlaps(self.set_up(self.url))

    def test_a_new_slot_name_in_the_url_leaves_the_connector_its_slot_with_advice_to_let_it_finish(self):
        self.connect()
        self.assert_overlaps(self.set_up(changed(self.url, slot="waybill_outbox")))

    def test_an_account_without_replication_rights_makes_setup_fail_instead_of_choosing_polling(self):
        self.connect()
        sql(self.url, f"CREATE ROLE {self.name} LOGIN PASSWORD 'x'; GRANT SELECT ON outboxevent TO {self.name}")
        done = self.waybill("setup", "--store", changed(self.url, user=f"{self.name}:x"), "--to", "stdout:", status=1)
        self.assertEqual((f"ALTER ROLE {self.name} REPLICATION" in done.stdout, self.files()), (True, []))

    def test_doctor_warns_that_a_connectors_slot_may_hold_unsent_events_and_does_not_advise_dropping_it(self):
        slot = self.connect()
        self.write(1)
        self.waybill("init", "--store", self.url)
        for words in ("--store", self.url), ("--from", changed(self.url, table="debezium")):
            said = self.waybill("doctor", *words, status=1).stdout
            self.assertRegex(said, f"(?s){slot}.* may hold unsent events")
            self.assertNotIn("drop", said)


class Mariadb(Shop):
    kind = "mariadb"

    def test_setup_suggests_existing_skip_for_replacing_a_connector_and_then_delivers_only_new_rows(self):
        self.assertIn("existing=skip", self.set_up(self.url)["findings"]["sender"]["detail"])
        self.assert_overlaps(self.set_up(changed(self.url, existing="skip"), "stdout:?format=payload", "--force"))


class Kafka(Shop):
    kind = "mariadb"

    def survey(self, to, status=0):
        """Returns the findings, and the options of the route."""
        done = self.waybill("setup", "--store", self.url, "--to", to, "--json", "--force", status=status)
        return ({one["name"]: one for one in json.loads(done.stdout)["findings"]},
                dict(parse_qsl(urlsplit(self.settings()["route"][0]["to"]).query)))

    def test_setup_detects_a_debezium_connector_and_its_format_from_the_last_records(self):
        script, folder = TOOLS / "broker-server", new_folder(self.stack) / "kafka"
        self.stack.callback(run, script, "kill", folder, status=None)
        kafka = run(script, "start", "kafka", folder).stdout.strip()
        run(script, "topic", folder, "outbox.event.order")
        self.assertEqual(self.survey(kafka)[1], {})
        for record, options in (('17|{"a":1}', {"mode": "debezium"}), ('"17"|"{}"', {"mode": "debezium-json"}),
                                ('"17"|{"a":1}', {"mode": "debezium", "key": '"{aggregate_id}"'}), ('17|"{}"', None),
                                ('17|{"schema":{"type":"string"},"payload":"{}"}', None), ("17|\0\0\0\0\1a", None)):
            run("kcat", "-P", "-b", urlsplit(kafka).netloc, "-t", "outbox.event.order", "-p0", "-K|", "-Hid=1",
                "-HeventType=Paid", stdin=record)
            findings, written = self.survey(kafka, status=0 if options else 1)
            self.assertEqual(written if findings["format"]["level"] == "ok" else None, options, record)
            self.assertIn("eventType", findings["headers"]["detail"])
            self.assertIn("existing=skip", self.settings()["source"][0]["url"])
        self.assertEqual(self.survey(kafka + "?mode=binary")[1], {"mode": "binary"})
        self.url = changed(self.url, existing="skip")
        findings, written = self.survey(kafka + "/elsewhere")
        self.assertEqual((findings["format"]["level"], written), ("warning", {"mode": "debezium"}))


if __name__ == "__main__":
    unittest.main()
