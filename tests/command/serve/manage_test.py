"""`waybill subscriptions` and `replay`, and what the other verbs tell of subscriptions."""

import re
import unittest

from tests.command.serve.server import Receiver
from tests.command.serve.world import World, event, eventually

OWN_SECRET = "whsec_" + "QUJD" * 8


class Case(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.receiver = Receiver()
        self.addCleanup(self.receiver.close)

    def manage(self, *words):
        return self.world.lines("subscriptions", *words)[0]

    def refused(self, *words, status=2):
        return self.world.waybill(*words, status=status).stderr

    def numbers(self, name, *words):
        return [line["event_no"] for line in self.world.lines("list", "--subscription", name, *words)]

    def sample(self, name, *words, status=0):
        return self.world.waybill("subscriptions", "test", name, "--allow-destination", self.receiver.url, *words,
                                  status=status).stdout


class FieldsTest(Case):
    def test_every_subscription_field_can_be_set_changed_and_unset(self):
        texts = {"retry": "1m,5m", "rate": "100/s", "breaker": "1s,30s", "deadline": "10s", "order": "aggregate",
                 "dead_head": "skip", "on_dead": "cancel", "max_age": "7d", "pause_after": "1h", "fields": "sum",
                 "template": '{"text":"{{event_type}} & #1"}'}
        lists = {"topic": ["a.*", "[b,c]"], "type": ["T?"], "channel": ["MQ"], "aggregate_type": ["ORDER"],
                 "where": ["payload.a.b=x,y", "headers.tenant=eu-*"]}
        flags = [word for key, values in ({k: [v] for k, v in texts.items()} | lists).items() for value in values
                 for word in ("--" + key.replace("_", "-"), value)]
        self.manage("add", "a", "--to", "stdout:", "--attempts", "3", *flags)
        wanted = {**texts, **lists, "attempts": 3, "to": "stdout:"}
        self.assertEqual({key: self.manage("list")[key] for key in wanted}, wanted)
        self.manage("change", "a", "--to", "exec:true", "--topic", "z", "--unset", "max-age", "--unset", "where")
        wanted |= {"to": "exec:true", "topic": ["z"], "max_age": None, "where": []}
        self.assertEqual({key: self.manage("list")[key] for key in wanted}, wanted)
        self.assertFalse(self.manage("change", "a", "--topic", "z")["changed"])
        self.assertRegex(self.world.waybill("subscriptions", "list", "a").stdout, r"(?m)^retry +1m,5m$")

    def test_invalid_subscription_settings_are_refused_with_the_cause_and_not_saved(self):
        (self.world.folder / "bad.mustache").write_text('{"a":\n "{{event_typ}}"}\n')
        for words, message in [
                (["--retry", "soon"], "retry: "), (["--rate", "fast"], "rate: "), (["--where", "a=b"], "where: "),
                (["--max-age", "0s"], "max_age: "), (["--order", "random"], "none or aggregate"),
                (["--from", "then"], "from: "), (["--topic", ""], "must not be empty"), (["--attempts", "0"], "from 1"),
                (["--reason", "x"], "is not for add"), (["--to", "stdout:"], "given twice"),
                (["--template-file", "bad.mustache"], "line 2, column 3"),
                (["--allow-destination", "exec:true"], "not an allowed destination")]:
            with self.subTest(words):
                self.assertIn(message, self.refused("subscriptions", "add", "a", "--to", "stdout:", *words))
        for name, to, message in [("a b", "stdout:", "name"), ("a", "ftp://localhost/", "unknown transport"),
                                  ("a", self.receiver.url + "?token_file=x", "token_file"),
                                  ("a", "zmq+pub://*:0", "no --allow-destination could")]:
            self.assertIn(message, self.refused("subscriptions", "add", name, "--to", to))
        self.assertEqual(self.world.lines("subscriptions", "list"), [])

    def test_a_url_cannot_widen_what_a_subscription_is_sent(self):
        for name, restriction in (("a", ["--fields", "total"]), ("b", ["--template", "{{payload.total}}"])):
            self.manage("add", name, "--to", "stdout:", *restriction)
            before = self.manage("list", name)
            for url in ("stdout:?fields=total,card", "stdout:?template={{payload}}"):
                self.assertIn("use the keys", self.refused("subscriptions", "change", name, "--to", url))
                self.assertIn("use the keys", self.refused("subscriptions", "add", "c", "--to", url, *restriction))
            self.assertEqual(self.manage("list", name), before)

    def test_a_duplicate_subscription_name_is_refused_and_a_mistyped_one_gets_a_suggestion(self):
        self.manage("add", "billing", "--to", "stdout:")
        self.assertIn("already", self.refused("subscriptions", "add", "billing", "--to", "stdout:", status=1))
        for action in ("list", "pause", "resume", "remove", "test", "rotate"):
            self.assertIn("did you mean 'billing'", self.refused("subscriptions", action, "biling", status=1))
        self.assertIn("did you mean 'billing'", self.refused("cancel", "--subscription", "biling", "--all"))
        self.manage("remove", "billing")
        self.assertEqual(self.world.lines("subscriptions", "list"), [])

    def test_relay_settings_from_a_file_or_variable_do_not_change_a_subscription(self):
        self.manage("add", "a", "--to", "exec:true")
        (self.world.folder / "a.toml").write_text('retry = "1h"\n[relay]\nto = ["a=stdout:", "stdout:"]\n')
        self.world.waybill("subscriptions", "change", "a", "--topic", "x", "--config", "a.toml")
        self.world.waybill("subscriptions", "change", "a", "--topic", "y", WAYBILL_TO="stdout:")
        self.assertEqual([self.manage("list")[key] for key in ("to", "retry", "topic")], ["exec:true", None, ["y"]])


class WebhookTest(Case):
    def test_a_secret_is_shown_once_and_still_signs_during_a_rotation(self):
        to = self.receiver.url + "/in?query=key%3Dhush"
        said = self.world.waybill("subscriptions", "add", "a", "--to", to).stdout
        self.assertIn(f"--allow-destination {self.receiver.url}\n", said)
        secrets = [re.search(r"whsec_\S+", said)[0]]
        for words, signing in (([], [True, True]), (["--overlap", "0s"], [False, False, True])):
            secrets.append(self.manage("rotate", "a", *words)["secret"])
            shown = self.sample("a")
            self.assertEqual([self.receiver.requests[-1].is_signed_by(one) for one in secrets], signing)
            for words in (["subscriptions", "list"], ["subscriptions", "list", "a"], ["stats"]):
                shown += self.world.waybill(*words).stdout + self.world.waybill(*words, "--json").stdout
            self.assertNotRegex(shown, "whsec_|hush")

    def test_a_subscription_can_have_a_user_supplied_secret_or_none(self):
        secret = self.world.folder / "secret"
        secret.write_text("whsec_c2hvcnQ=\n")
        words = ["add", "a", "--to", self.receiver.url, "--secret-file", "secret"]
        self.assertIn("24 to 64 bytes", self.refused("subscriptions", *words))
        secret.write_text(OWN_SECRET + "\n")
        self.assertNotIn("secret", self.manage(*words))
        self.sample("a")
        self.assertTrue(self.receiver.requests[-1].is_signed_by(OWN_SECRET))
        self.assertFalse(self.manage("change", "a", "--no-secret")["signed"])
        self.sample("a")
        self.assertNotIn("webhook-signature", self.receiver.requests[-1].headers)

    def test_a_test_event_goes_only_to_an_allowed_destination_and_shows_the_answer(self):
        self.manage("add", "a", "--to", self.receiver.url + "/{topic}", "--topic", "order.*", "--fields", "a")
        self.assertIn("--allow-destination " + self.receiver.url, self.refused("subscriptions", "test", "a"))
        self.assertEqual(self.receiver.requests, [])
        self.assertRegex(self.sample("a", "--payload", '{"a":1,"b":2}'), r"HTTP 200.*thanks\n.*delivered after")
        sent = self.receiver.requests[0]
        self.assertEqual((sent.path, sent.headers["ce-type"], sent.body), ("/order.test", "WAYBILL_TEST", b'{"a":1}'))
        self.receiver.status, self.receiver.text = 400, "no such \x07customer"
        shown = self.sample("a", status=1)
        self.assertRegex(shown, r"a relay would try again: HTTP 400.*customer")
        self.assertNotIn("\x07", shown)
        self.assertEqual(self.world.lines("list"), [])

    def test_a_program_is_not_run_unless_it_is_allowed(self):
        self.manage("add", "a", "--to", "exec:touch ran")
        self.assertIn("not an allowed destination", self.refused("subscriptions", "test", "a"))
        self.assertFalse((self.world.folder / "ran").exists())
        self.world.waybill("subscriptions", "test", "a", "--allow-destination", "exec:touch ran")
        self.assertTrue((self.world.folder / "ran").exists())


class QueueTest(Case):
    def setUp(self):
        super().setUp()
        self.world.put([event(1, create_time="2020-01-01T00:00:00Z"), event(2, event_type="REFUND"), event(3),
                        event(4, topic="other")])

    def test_a_subscription_starts_now_at_a_given_time_or_with_the_oldest_event(self):
        for name, start, wanted in (("a", "now", []), ("b", "2021-01-01", ["E2", "E3"]),
                                    ("c", "start", ["E1", "E2", "E3"])):
            self.manage("add", name, "--to", "stdout:", "--topic", "order.*", "--from", start)
            self.assertEqual(self.numbers(name), wanted)

    def test_a_replay_queues_what_matches_for_one_subscription(self):
        for name in "ab":
            self.manage("add", name, "--to", "stdout:", "--topic", "order.*")
        self.assertIn("--since", self.refused("replay", "a"))
        self.assertEqual(self.world.lines("replay", "a", "--all", "--dry-run"), [{"queued": 3, "dry_run": True}])
        self.assertEqual(self.numbers("a"), [])
        self.world.waybill("replay", "a", "--since", "1d", "--type", "ORDER_PAID")
        self.assertEqual(self.numbers("a"), ["E3"])
        self.assertEqual(self.world.lines("replay", "a", "--type-like", "ref")[0]["queued"], 1)
        self.assertEqual((self.numbers("a"), self.numbers("b")), (["E2", "E3"], []))

    def test_cancelling_a_delivery_affects_only_that_subscription_and_replay_queues_it_again(self):
        for name in "ab":
            self.manage("add", name, "--to", "stdout:", "--from", "start")
        self.world.waybill("cancel", "--subscription", "a", "--status", "succeeded")
        self.world.waybill("cancel", "--subscription", "a", "E1")
        self.world.waybill("cancel", "--subscription", "a", "--type-like", "ref")
        self.assertIn("for a is cancelled", self.refused("cancel", "--subscription", "a", "E1", status=1))
        self.assertEqual([self.numbers(name, "--status", "cancelled") for name in "ab"], [["E1", "E2"], []])
        self.assertEqual(self.world.stats()["by_status"]["cancelled"], 0)
        self.assertEqual(self.world.lines("replay", "a", "--status", "cancelled")[0]["queued"], 2)
        self.assertEqual(self.numbers("a", "--status", "waiting"), ["E1", "E2", "E3", "E4"])

    def test_more_deliveries_than_a_page_are_listed_and_cancelled(self):
        self.world.put([event(number) for number in range(5, 1205)])
        self.manage("add", "a", "--to", "stdout:", "--from", "start")
        self.assertEqual(len(set(self.numbers("a", "--limit", "0", "--topic-like", "order"))), 1203)
        for words in (["--dry-run"], []):
            self.assertEqual(self.world.lines("cancel", "--subscription", "a", "--all", *words)[0]["cancelled"], 1204)

    def test_archive_expires_deliveries_older_than_their_subscriptions_max_age(self):
        self.assertNotIn("expired", self.world.lines("archive", "--older-than", "1d")[0])
        self.manage("add", "a", "--to", "stdout:", "--from", "start", "--max-age", "1ms")
        self.world.waybill("cancel", "--subscription", "a", "E4")
        self.assertIn("3 deliveries expired", self.world.waybill("archive", "--older-than", "1d").stdout)
        self.assertEqual(self.world.lines("purge", "--older-than", "1d")[0]["expired"], 0)
        self.assertEqual(self.numbers("a", "--status", "expired"), ["E1", "E2", "E3"])

    def test_a_paused_subscription_is_shown_by_stats_show_check_and_doctor(self):
        self.assertNotIn("subscriptions", self.world.stats())
        self.assertNotIn("deliveries", self.world.lines("show", "E3")[0])
        self.manage("add", "a", "--to", "stdout:", "--from", "start")
        self.world.waybill("subscriptions", "pause", "a", "--reason", "moving \x1b[2Jhouse", SUDO_USER="alice")
        self.assertRegex(self.world.waybill("stats").stdout, r"(?m)^a +4 .*paused by alice .*moving \?\[2Jhouse")
        self.assertRegex(self.world.waybill("show", "E3").stdout, r"(?m)^a +waiting .*subscription a is paused")
        for verb in ("check", "doctor"):
            self.assertIn("subscription a is paused by alice", self.world.waybill(verb, status=None).stdout)
        self.assertEqual([self.manage("resume", "a")["changed"] for _ in range(2)], [True, False])


class RelayTest(Case):
    def test_a_dead_delivery_is_listed_reported_and_retried(self):
        self.manage("add", "good", "--to", "exec:true")
        self.manage("add", "hook", "--to", self.receiver.url, "--attempts", "1")
        self.world.put([event(1)])
        self.receiver.status = 400
        self.world.relay("--allow-destination", "exec:true", "--allow-destination", self.receiver.url)
        states = lambda: [one["state"] for one in self.world.lines("show", "E1")[0]["deliveries"]]  # noqa: E731
        eventually(lambda: states() == ["delivered", "dead"])
        self.assertEqual([self.numbers(name, "--status", "dead") for name in ("good", "hook")], [[], ["E1"]])
        self.assertRegex(self.world.waybill("show", "E1").stdout, r"hook +dead .*HTTP 400.*\n.*--subscription hook E1`")
        self.assertIn("HTTP 400", self.world.waybill("list", "--subscription", "hook", "--group-by", "reason").stdout)
        self.assertIn("dead 1 with 1 of subscription hook (WARNING)", self.world.waybill("check", status=1).stdout)
        self.assertEqual([one["figures"]["dead"] for one in self.world.stats()["subscriptions"]], [0, 1])
        self.receiver.status = 200
        self.assertEqual(self.world.lines("retry", "--subscription", "hook", "--status", "dead")[0]["requeued"], 1)
        eventually(lambda: states() == ["delivered", "delivered"])
        self.world.waybill("check")

    def test_a_delivery_that_waits_for_its_destination_says_why(self):
        self.manage("add", "a", "--to", "exec:true")
        self.world.put([event(1)])
        self.world.waybill("relay", "--drain", status=1)
        self.assertRegex(self.world.waybill("show", "E1").stdout, "waiting .*is down .*not an allowed destination")
        self.assertIn("subscription a is down", self.world.waybill("check", "--down-crit", "1us", status=2).stdout)
        self.world.serve()
        eventually(lambda: self.world.get("events/E1")["deliveries"][0]["down"])
        self.assertIn('waybill_subscription_up{subscription="a"} 0\n', self.world.metrics())

    def test_listing_a_subscription_that_is_slowed_by_429s_shows_its_limit(self):
        busy = Receiver(lambda _: 429 if len(busy.requests) % 3 == 0 else 200)
        self.addCleanup(busy.close)
        self.manage("add", "a", "--to", busy.url)
        self.world.put([event(number) for number in range(500)])
        self.world.relay("--allow-destination", busy.url)
        eventually(lambda: re.search(r"(?m)^limits +limited to \d+ a second",
                                     self.world.waybill("subscriptions", "list", "a").stdout))

    def test_a_subscription_from_the_file_can_be_paused_and_replayed_but_not_changed_or_tested(self):
        (self.world.folder / "a.toml").write_text('[[subscription]]\nname = "a"\nto = "exec:true"\n')
        self.world.put([event(1)])
        self.world.waybill("relay", "--config", "a.toml", "--drain")
        for words in (["change", "a", "--topic", "x"], ["rotate", "a"], ["test", "a"]):
            self.assertIn("is defined in the configuration", self.refused("subscriptions", *words, status=1))
        self.assertTrue(self.manage("pause", "a")["configured"])
        self.world.waybill("replay", "a", "--all")
        self.assertEqual(self.numbers("a", "--status", "waiting"), ["E1"])
        self.assertEqual(len(self.world.lines("list", "--config", "a.toml")), 1)  # its section is not --subscription
        self.assertTrue(self.manage("remove", "a")["changed"])


if __name__ == "__main__":
    unittest.main()
