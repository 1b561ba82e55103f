"""Each reason why an event waits is produced with real relays, and seen in `show`, `check`, `stats` and the API."""

import json
import sqlite3
import unittest
from contextlib import closing

from tests.command.serve.server import WAYBILL, Receiver, free_port
from tests.command.serve.world import World, event, eventually
from tests.support.testkit import run

STORE = "sqlite:events.db"


class Waiting(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def say(self, *words, **more):
        return self.world.waybill(*words, status=None, **more).stdout

    def reasons(self, number):
        return json.loads(self.say("show", number, "--json")).get("reasons", [])

    def kinds(self, number):
        return [one["kind"] for one in self.reasons(number)]

    def relay(self, *words):
        with open(self.world.folder / "log", "a") as log:
            return self.world.start(WAYBILL, "relay", "--store", STORE, *words, stderr=log, stdout=log)

    def configured_relay(self, text):
        (self.world.folder / "a.toml").write_text(text)
        return self.relay("--config", "a.toml")

    def log(self):
        return (self.world.folder / "log").read_text()

    def expect(self, number, kind, words, in_check=None):
        """The command and the API give the same reason. `in_check` is what `check` says of a fault."""
        eventually(lambda: kind in self.kinds(number), lambda: self.say("show", number))
        reason = next(one for one in self.reasons(number) if one["kind"] == kind)
        self.assertIn(words, self.say("show", number))
        self.assertEqual(reason["fault"], in_check is not None)
        if in_check:
            self.assertIn(in_check, self.say("check"))
            self.assertTrue(reason["cure"])
        self.world.serve()
        eventually(lambda: kind in [one["kind"] for one in self.world.get(f"events/{number}")["reasons"]])
        return reason

    def test_a_scheduled_event_is_not_late_and_can_be_sent_now(self):
        self.world.put([event(1, create_time="2020-01-01T00:00:00Z", next_retry_time="2099-01-01T00:00:00Z")])
        self.expect("E1", "not_due", "not due before 2099")
        self.assertIn("WAYBILL OK", self.say("check"))
        self.assertEqual(self.world.post("send", {"event_no": ["E1"]})["changed"], 1)
        self.assertRegex(self.say("check", "--json"), r'"oldest":\{[^}]*"state":"OK"')
        self.assertIn('"E1"', self.say("relay", "--drain", "--to", "stdout:"))

    def test_events_blocked_by_a_retrying_event_are_shown_in_stats_doctor_metrics_and_the_log(self):
        self.world.put([event(number, number % 5) for number in range(258)])
        self.relay("--to", "exec:false", "--retry", "1h")
        blocked = "253 events for *=exec:false are blocked"
        eventually(lambda: blocked in self.say("stats"))
        self.assertEqual(self.expect("E257", "blocked", "waits behind E2 ", blocked)["event_no"], "E2")
        self.assertIn(blocked, self.say("doctor"))
        eventually(lambda: "are blocked; the first waits behind E0" in self.log())
        eventually(lambda: 'held_up_events{reason="blocked"} 253' in self.world.ask("GET", "/metrics").text)
        page = self.world.get("destination", route="*")
        self.assertEqual([one["kind"] for one in page["reasons"]], ["failing", "blocked"])
        self.assertEqual([(one["cause"], one["events"]) for one in page["causes"]], [("false ended with status 1", 5)])
        self.assertEqual(page["attempts"][0]["event_no"], "E4")

    def test_after_a_crash_the_next_relay_says_for_whose_lease_it_waits(self):
        self.world.waybill("rules", "write-once=no")
        self.world.put([event(1)])
        (self.world.folder / "hang").write_text("touch taken; while kill -0 $PPID; do sleep 0.2; done\n")
        words = ("--to", "exec:sh hang?timeout=5m", "--lease", "10m", "--owner", "edge-1")
        first = self.relay(*words)
        eventually((self.world.folder / "taken").exists)
        self.expect("E1", "in_progress", "edge-1 is delivering it")
        first.kill()
        first.wait()
        self.relay(*words)
        eventually(lambda: "to edge-1, which seems to be gone" in self.log())
        self.expect("E1", "stale_lease", "it is leased until", "1 event for *=exec:sh hang")

    def test_show_explains_that_an_event_waits_for_a_crashed_relays_partition(self):
        self.world.put([event(number) for number in range(3, 403)])  # A relay takes partitions for a burst only.
        first = self.relay("--to", "stdout:", "--lease", "10m", "--owner", "edge-1")
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 400)
        first.kill()
        first.wait()
        self.world.put([event(2)])
        self.assertEqual(self.expect("E2", "stale_lease", "in a partition", "in a partition")["holder"], "edge-1")

    def test_show_explains_that_an_events_route_is_down_and_then_paused(self):
        self.world.put([event(1)])
        self.configured_relay(f'[[route]]\nname = "billing"\nto = "http://127.0.0.1:{free_port()}/"\n')
        self.expect("E1", "down", "*=billing is down", "nothing listens there")
        self.say("pause", "billing", "--reason", "moving")
        self.expect("E1", "paused", ": moving", "*=billing is paused")
        self.assertEqual(self.world.get("destination", route="billing")["status"], "paused")
        self.assertIn("E1", self.say("list", "--route", "billing"))
        self.assertEqual(self.world.ask("GET", "/api/v1/destination", route="other").status, 404)

    def test_show_explains_that_an_event_waits_for_its_routes_rate_limit(self):
        self.world.put([event(number, number) for number in range(30)])
        self.configured_relay('[[route]]\nto = "stdout:"\nrate = "1/m"\n')
        self.expect("E29", "rate", "takes at most 1/m")
        self.assertIn("so its backlog needs", self.say("stats"))

    def test_show_explains_that_an_event_has_no_route_or_no_relay(self):
        self.world.put([event(1, topic="invoice.paid")])
        self.expect("E1", "no_relay", "no relay or consumer is seen", "no relay is seen")
        self.say("relay", "--drain", "--to", "order.*=stdout:")
        self.expect("E1", "no_route", "no route takes MQ:invoice.paid", "1 event unroutable")

    def test_rows_with_a_null_status_are_reported_as_a_table_problem_and_not_counted(self):
        self.world.put([event(1), event(2)])
        with closing(sqlite3.connect(self.world.folder / "events.db", isolation_level=None)) as database:
            database.executescript("""PRAGMA writable_schema = 1;
                UPDATE sqlite_schema SET sql = replace(sql, 'publish_status    INTEGER NOT NULL DEFAULT 0',
                                                       'publish_status INTEGER') WHERE name = 'biz_outbox_event';
                PRAGMA writable_schema = RESET;
                UPDATE biz_outbox_event SET publish_status = NULL WHERE event_no = 'E1'""")
        self.expect("E1", "table", "without publish_status", "(CRITICAL)")
        stats = self.world.get("stats")
        self.assertEqual((stats["by_status"]["succeeded"], stats["by_status"]["pending"]), (0, 1))
        self.assertIn("table", [one["kind"] for one in stats["problems"]])

    def test_check_warns_after_a_full_buffer_has_dropped_events(self):
        lines = "".join(json.dumps(event(number)) + "\n" for number in range(30))
        self.say("put", "--batch", "5", stdin=lines, store=STORE + "?max_events=10&on_full=drop_oldest")
        self.assertIn("dropped 20 undelivered events in all (WARNING)", self.say("check"))
        self.assertNotIn("in all (WARNING)", self.say("check", "--lost-within", "0s"))

    def test_the_json_that_show_prints_for_a_waiting_event_is_accepted_by_put(self):
        self.world.put([event(1)])
        self.assertIn("1 duplicate", self.world.waybill("put", stdin=self.say("show", "E1", "--json")).stderr)


class Jobs(unittest.TestCase):
    def setUp(self):
        """The route has delivered E1 to E3, which are dead for billing, and E4 is dead for both."""
        self.world = World()
        self.addCleanup(self.world.close)
        self.world.waybill("subscriptions", "add", "billing", "--to", "exec:false", "--attempts", "1")
        for numbers, to in (((1, 2, 3), "stdout:"), ((4,), "exec:false?other=reject")):
            self.world.put([event(number, number, create_time=f"2020-01-0{number}T12:00:00Z") for number in numbers])
            self.world.waybill("relay", "--drain", "--to", to, "--allow-destination", "exec:false", status=3)

    def say(self, *words):
        return self.world.waybill(*words).stdout.strip()

    def test_status_dead_covers_both_events_and_subscription_deliveries(self):
        self.assertIn("dead=5", self.world.waybill("check", status=None).stdout)
        self.assertEqual([one["dead_for"] for one in self.world.lines("list", "--status", "dead")], [["billing"]] * 4)
        self.assertEqual(len(self.world.lines("list", "--status", "dead", "--deliveries", "exclude")), 1)
        self.assertEqual(self.say("retry", "E1"), "1 delivery requeued")
        self.assertEqual(self.say("retry", "--status", "dead"), "1 event and 3 deliveries requeued")

    def test_cancel_includes_subscription_deliveries_only_when_asked(self):
        self.assertIn("left out 4 deliveries", self.world.waybill("cancel", "--status", "dead").stderr)
        self.world.waybill("cancel", "--deliveries", "include", status=2)
        self.world.serve()
        self.assertEqual(self.world.ask("POST", "/api/v1/cancel", {"filter": {"deliveries": "include"}}).status, 400)
        answer = self.world.post("cancel", {"filter": {"status": "dead"}, "deliveries": "include"})
        self.assertEqual((answer["changed"], answer["deliveries"]), (4, 4))

    def test_send_again_with_since_and_until_resends_only_the_events_of_that_period(self):
        self.assertIn("--again", self.world.waybill("send", "E1", status=1).stderr)
        period = ("--since", "2020-01-02", "--until", "2020-01-03")
        self.assertEqual(self.say("send", "--again", *period), "1 event queued")
        sent = self.say("relay", "--drain", "--to", "stdout:", "--allow-destination", "exec:false")
        self.assertEqual([json.loads(line)["id"] for line in sent.splitlines()], ["E2"])

    def test_a_token_with_two_roles_can_both_retry_and_replay(self):
        token = "a-token-for-the-night"
        (self.world.folder / "both").write_text(f"Operate, manage oncall {token}\n")
        self.world.serve("--tokens", "both")

        def ask(method, path, body=None):
            return self.world.ask(method, f"/api/v1/{path}", body, headers={"Waybill-Token": token})

        self.assertEqual(ask("GET", "session").json["roles"], ["read", "operate", "manage"])
        self.assertEqual(ask("POST", "retry", {"filter": {"status": "dead"}}).json["changed"], 5)
        replay = ask("POST", "subscriptions/billing/replay", {"filter": {"created_until": "2020-01-03"}})
        self.assertEqual(replay.json["queued"], 2)
        self.assertEqual(ask("POST", "events", event(9)).status, 403)


class Settings(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def deliver(self, text, status=0, **environment):
        """Returns the log, and the Authorization header that the receiver has got."""
        with Receiver() as receiver:
            (self.world.folder / "a.toml").write_text(text.replace("URL", receiver.url), encoding="utf-8")
            (self.world.folder / "a.toml").chmod(0o600)
            self.world.put([event(len(self.world.lines("list")))])
            log = self.world.waybill("relay", "--drain", "--config", "a.toml", status=status, **environment).stderr
        return log, receiver.requests[-1].headers["Authorization"] if receiver.requests else None

    def test_variables_in_the_configuration_file_are_expanded_only_with_expand_env(self):
        route = '[[route]]\nto = "URL"\nbearer_token = "%s"\n'
        log, sent = self.deliver(route % "${TOKEN}", TOKEN="abc")
        self.assertEqual(sent, "Bearer ${TOKEN}")
        self.assertIn("a.toml:3: ${…} is taken as text", log)
        self.assertNotIn("warning", self.deliver("expand-env = false\n" + route % "${TOKEN}")[0])
        route = "expand-env = true\n" + route
        sent = self.deliver(route % "${TOKEN}-${UNSET_ONE:-d}-$${TOKEN}", TOKEN="a${B}")[1]
        self.assertEqual(sent, "Bearer a${B}-d-${TOKEN}")
        self.assertIn("a.toml:4: the variable UNSET_ONE is not set", self.deliver(route % "${UNSET_ONE}", 2)[0])
        self.assertIn("a.toml:4: a variable is written", self.deliver(route % "${TOKEN", 2)[0])

    def test_a_variable_is_needed_only_by_the_verbs_that_use_its_setting(self):
        (self.world.folder / "a.toml").write_text(
            'expand-env = true\nowner = "${UNSET_ONE}"\n[serve]\ntokens = "${UNSET_ONE}"\n'
            '[list]\ntopic = "${UNSET_ONE}"\n'
            '[[route]]\nto = "${UNSET_ONE}"\n[[subscription]]\nname = "a"\nto = "${UNSET_ONE}"\n'
            '[[source]]\nurl = "${UNSET_ONE}"\n')
        for words in ["check"], ["stats"], ["who"], ["retry", "--all"]:
            self.world.waybill(*words, "--config", "a.toml")
        for verb in "list", "relay", "consume":
            self.assertIn("UNSET_ONE is not set", self.world.waybill(verb, "--config", "a.toml", status=2).stderr)

    def test_check_refuses_a_store_in_memory(self):
        said = run(WAYBILL, "check", "--store", "memory:", status=3).stdout
        self.assertIn("belongs to one process", said)

    def test_retry_delays_may_be_a_list_and_configuration_mistakes_name_their_cause(self):
        waits = 'retry = ["1s", "5s"]\n'
        self.deliver(f'{waits}[[route]]\nto = "URL"\n{waits}[[subscription]]\nname = "a"\nto = "stdout:"\n{waits}')
        self.assertIn("takes one value, not a list", self.deliver('[[route]]\nto = "URL"\nrate = ["1/s"]\n', 2)[0])
        for blank in "\u00a0\u2009\u3000":
            self.assertIn("a.toml:2: the line has a no-break", self.deliver(f'[[route]]\nto{blank}= "URL"\n', 2)[0])
        self.assertIn("a.toml:3: name: ", self.deliver('[[route]]\nto = "URL"\nname = "a:b"\n', 2)[0])


if __name__ == "__main__":
    unittest.main()
