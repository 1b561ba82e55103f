"""Pause, resume and try now; who is at work; what is said of a destination that is down; history by route."""

import contextlib
import http.client
import json
import random
import re
import sqlite3
import subprocess
import time
import unittest

from tests.integration.interop.wrong_clock import wrong_clock  # isort: skip
from tests.command.serve.running import has
from tests.command.serve.server import PATIENCE, WAYBILL, Receiver, Reply, Shop, mysql_servers, stop
from tests.command.serve.world import World, event, eventually


class Controlled(unittest.TestCase):
    store = "sqlite:events.db"

    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder

    def say(self, *words, **more):
        return self.world.waybill(*words, store=self.store, **more).stdout

    def ask(self, *words, **more):
        return json.loads(self.say(*words, "--json", **more))

    def put(self, *events):
        self.say("put", stdin="\n".join(map(json.dumps, events)))

    def relay(self, *words):
        with open(self.folder / "out", "a") as out, open(self.folder / "log", "a") as log:
            return self.world.start(WAYBILL, "relay", "--store", self.store, *words, stdout=out, stderr=log)

    def printed(self):
        return sorted(re.findall(r'"id":"(E\d+)"', (self.folder / "out").read_text()))

    def routes(self):
        return {route["pattern"]: route for route in self.ask("stats")["routes"]}

    def sql(self, text, *values):
        with contextlib.closing(sqlite3.connect(self.folder / "events.db", timeout=PATIENCE)) as database, database:
            return database.execute(text, values).fetchall()


class StandingBy(Controlled):
    def test_a_relay_with_another_destination_is_ready_and_shown_and_takes_over_after_a_crash(self):
        first = self.relay("--to", "exec:true", "--owner", "first")
        eventually(lambda: self.ask("who")["relays"])
        self.relay("--to", "stdout:", "--owner", "second", "--listen", "127.0.0.1:0")
        port = eventually(lambda: re.search(r"on port (\d+)", (self.folder / "log").read_text()))[1]

        def is_ready():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(port))) as connection:
                connection.request("GET", "/readyz")
                return connection.getresponse().status == 200

        eventually(is_ready)
        self.assertRegex(self.say("who"), r"\*=stdout: +1 +stands by")
        self.assertEqual([relay["routes"][0]["stands_by"] for relay in self.ask("who")["relays"]], [False, True])
        told = "the relay second stands by for its route *=stdout:: the relay first takes the same events"
        self.assertIn(told, self.say("stats"))
        self.assertIn(told, self.say("check", status=1))
        self.assertIn("the relay first", self.world.waybill("relay", "--to", "stdout:", "--drain", status=2).stderr)

        first.kill()
        first.wait()
        self.put(event(1))
        eventually(lambda: self.printed() == ["E1"])


class Orders(Controlled):
    def all_relays_obey(self):
        relays = [self.relay("--to", "order.*=stdout:"), self.relay("--to", "order.*=stdout:", "--to", "stdout:")]
        eventually(lambda: len(self.ask("who")["relays"]) == 2 and list(self.routes()) == ["order.*", "*"])
        self.say("pause", "order.*", "--reason", "moving", SUDO_USER="ann")
        self.put(event(1), event(2, 2, topic="mail"))
        eventually(self.printed)
        self.assertRegex(self.say("stats"), r"order.\*=stdout: +1 +paused by ann since .*: moving")
        self.assertEqual(self.printed(), ["E2"])
        self.assertEqual(self.ask("resume", "--all")["changed"], 1)
        eventually(lambda: self.printed() == ["E1", "E2"])
        self.assertEqual([stop(relay) for relay in relays], [0, 0])
        self.assertEqual(self.ask("who")["relays"], [])

    def test_all_relays_obey_a_pause_and_a_resume(self):
        self.all_relays_obey()

    @unittest.skipUnless(has("mysql:"), "no MySQL in this build")
    def test_all_relays_obey_a_pause_and_a_resume_on_mysql(self):
        for url in mysql_servers():
            with self.subTest(url), Shop(url, "control") as shop:
                (self.folder / "out").write_text("")
                self.store = shop.url
                self.say("init")
                self.all_relays_obey()

    def test_a_pause_survives_restarts_and_a_change_of_the_destinations_address(self):
        self.put(event(1))
        self.say("pause", "*", status=2)
        self.say("pause", "exec:false", "--to", "exec:false")
        drained = self.world.waybill("relay", "--drain", "--to", "stdout:")
        self.assertEqual(drained.stdout, "")
        self.assertIn("*=stdout: is paused", drained.stderr)
        self.assertIn("*=stdout: is paused", self.say("show", "E1"))
        self.assertIn("waybill resume --store sqlite:events.db '*'", self.say("check", "--down-warn", "1us", status=1))
        self.say("try", "*", status=1)
        self.say("relay", "--drain", "--to", "other=stdout:")
        self.say("resume", "*")
        self.assertIn("E1", self.say("relay", "--drain", "--to", "stdout:"))

    def test_concurrent_pause_commands_all_take_effect(self):
        routes = [f"--to=t{number}=stdout:" for number in range(6)]
        self.say("relay", "--drain", *routes)
        orders = [self.world.start(WAYBILL, "pause", "--store", self.store, f"t{number}", stdout=subprocess.DEVNULL)
                  for number in range(6)]
        self.assertEqual([order.wait(timeout=PATIENCE) for order in orders], [0] * 6)
        self.assertEqual([bool(route["paused"]) for route in self.routes().values()], [True] * 6)

    def test_pausing_through_the_api_needs_the_operate_role_and_is_audited(self):
        self.say("relay", "--drain", "--to", "stdout:")
        self.world.serve("--audit", "audit", tokens=True)
        for verb, changed in [("pause", 1), ("pause", 0), ("try", 0), ("resume", 1), ("try", 1)]:
            path = "/api/v1/routes/" + verb
            self.assertEqual(self.world.ask("POST", path, {"route": "*"}, "read").status, 403)
            for wrong in ({}, {"route": "none"}, {"route": "*", "all": True}):
                self.assertEqual(self.world.ask("POST", path, wrong, "operate").status, 400)
            self.assertEqual(self.world.ask("POST", path, {"route": "*"}, "operate").json["changed"], changed)
            told = json.loads((self.folder / "audit").read_text().splitlines()[-1])
            self.assertEqual((told["name"], told["operation"], told["filter"], told["count"]),
                             ("the-operate-one", verb, {"routes": ["*=stdout:"]}, changed))
        for path in ("/api/v1/relays", "/api/v1/routes/history"):
            self.assertEqual([self.world.ask("GET", path, role=role).status for role in (None, "read")], [401, 200])

    @unittest.skipUnless(has("http:"), "no HTTP in this build")
    def test_the_try_command_ends_a_retry_after_pause_of_a_destination_or_an_endpoint(self):
        throttled = Reply(429, headers={"Retry-After": "3000"})
        for number, path in enumerate(("hook", "{topic}")):
            receiver = self.enterContext(Receiver(lambda one: throttled if one.number < 3 else 204))
            self.put(event(number))
            relay = self.relay("--to", f"{receiver.url}/{path}")
            eventually(lambda: self.routes().get("*", {}).get("destination") == "down")
            first = self.routes()["*"]["last_error_time"]
            self.say("try", "*")
            eventually(lambda first=first: self.routes()["*"]["last_error_time"] > first)
            self.say("try", "*")
            eventually(lambda: self.routes()["*"]["destination"] == "up")
            self.assertEqual((stop(relay), len(receiver.requests)), (0, 3))


class Findings(Controlled):
    def test_a_killed_relay_is_shown_as_lost_with_its_leases(self):
        self.world.waybill("rules", "write-once=no")
        self.put(event(1), event(2, 2))
        (self.folder / "hang").write_text("touch taken; while kill -0 $PPID; do sleep 0.2; done\n")
        relay = self.relay("--to", "exec:sh hang?timeout=5m", "--workers", "2", "--owner", "a/b", "--lease", "10m")
        eventually((self.folder / "taken").exists)
        one, = self.ask("who")["relays"]
        self.assertEqual([one[key] for key in ("owner", "pid", "state", "workers", "leases")],
                         ["a/b", relay.pid, "running", 2, 2])
        relay.kill()
        relay.wait()
        self.assertRegex(self.say("who"), r"a/b +2 +2 +lost +\d+\.\d+")
        self.assertIn("gone without signing off: a/b", self.say("doctor", status=None))
        self.relay("--to", "stdout:", "--owner", "next")
        eventually(lambda: [one["owner"] for one in self.ask("who")["relays"]] == ["next"])

    def test_doctor_and_check_explain_a_destination_that_is_down_and_only_check_warns_of_it(self):
        self.put(event(1))
        before = self.world.waybill("doctor", status=None).returncode
        self.say("relay", "--drain", "--to", "exec:./not|there", status=1)
        told = r"(?s)\*=exec:./not.+there is down for \w+: can't start .*-> install the program.*waybill try"
        self.assertRegex(self.say("doctor", status=before), told)
        self.say("doctor", "--strict", status=1)
        text, figures = self.say("check", status=1).split("|")
        self.assertRegex(text, told)
        self.assertIn(" down=", figures)
        self.assertIn("install", self.ask("check", "--down-crit", "1us", status=2)["down"]["routes"][0]["advice"])

    def test_with_the_device_profile_an_outage_is_logged_and_stored_once_and_not_at_each_probe(self):
        self.store += "?profile=device"
        self.put(event(1))
        (self.folder / "a.toml").write_text('[[route]]\nto = "exec:./none"\nbreaker = "200ms,200ms"\n')
        self.relay("--config", "a.toml", "--listen", "127.0.0.1:0")
        eventually(lambda: self.routes().get("*", {}).get("destination") == "down")
        first = self.routes()["*"]
        port = eventually(lambda: re.search(r"on port (\d+)", (self.folder / "log").read_text()))[1]
        def probes():
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", int(port))) as connection:
                connection.request("GET", "/metrics")
                page = connection.getresponse().read().decode()
            return sum(map(int, re.findall(r"^waybill_destination_unavailable_total.* (\d+)$", page, re.M)))
        enough = probes() + 7
        eventually(lambda: probes() >= enough)
        self.assertEqual((self.folder / "log").read_text().count("is unavailable"), 1)
        later = self.routes()["*"]
        self.assertEqual(later["last_error_time"], first["last_error_time"])
        self.assertGreater(later["next_try"], first["next_try"])
        self.assertEqual(self.sql("SELECT name FROM waybill_note WHERE name LIKE 'minutes %'"), [])


class History(Controlled):
    def drain(self, minutes_ago=0):
        self.say("relay", "--drain", "--to", "order.*=stdout:", "--to", "exec:false", "--retry", "30d",
                 **wrong_clock(FAKETIME=f"-{minutes_ago}m"))

    def test_route_history_includes_the_time_before_the_server_started_and_drops_old_minutes(self):
        for number, minutes_ago in enumerate((400, 30, 30)):  # the ring has 370 minutes
            self.put(event(number), event(10 + number, 10 + number, topic="mail"))
            self.drain(minutes_ago)
        self.world.serve()
        orders, others = self.world.get("routes/history")["routes"]
        self.assertEqual((sum(orders["delivered"][:31]), sum(orders["delivered"]), sum(others["failed"])), (2, 2, 2))
        self.assertEqual((others["backlog"][31:], orders["backlog"][31:]), ([3] * 29, [0] * 29))
        by_hour = self.world.get("routes/history", step="hour")
        self.assertEqual((len(by_hour["times"]), sum(by_hour["routes"][0]["delivered"])), (48, 3))
        self.assertIsNone(by_hour["routes"][0]["backlog"][0])

    def test_latency_percentiles_are_within_an_eighth_and_the_backlog_is_counted_without_a_relay(self):
        chance = random.Random(21)
        ages = sorted(10 ** chance.uniform(4, 8) for _ in range(100))
        self.put(*map(event, range(100)))
        self.sql("UPDATE biz_outbox_event SET create_time = json_extract(?, '$.' || event_no)",
                 json.dumps({f"E{number}": int((time.time() - age) * 1e6) for number, age in enumerate(ages)}))
        self.drain()
        self.put(*map(event, range(100, 300)))
        self.world.serve()
        def orders():
            return self.world.get("routes/history")["routes"][0]
        for key, age in [("latency_p50_s", ages[49]), ("latency_p99_s", ages[98]), ("latency_max_s", ages[99])]:
            seen, = filter(None, orders()[key])
            self.assertAlmostEqual(seen, age, delta=age / 8)
        eventually(lambda: orders()["backlog"][-1] == 200)


if __name__ == "__main__":
    unittest.main(verbosity=2)
