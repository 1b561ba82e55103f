"""`waybill relay` against receivers that refuse, pause and come back."""

import json
import re
import resource
import shlex
import sqlite3
import subprocess
import time
import unittest
from contextlib import closing

from tests import ROOT
from tests.command.serve.server import WAYBILL, Receiver, World, event, eventually, stop


class Endpoints(Receiver):
    """Answers a path as `statuses` says, else with 204."""

    def __init__(self) -> None:
        self.statuses: dict[str, int] = {}
        self.taken: list[str] = []
        super().__init__(self.answer)

    def answer(self, request):
        status = self.statuses.get(request.path, 204)
        if status == 204:
            self.taken.append(request.headers["ce-id"])
        return status


class Delivery(unittest.TestCase):
    def setUp(self):
        self.world = self.new_world()
        self.receiver = self.enterContext(Endpoints())
        self.rejecting = self.receiver.url + "?reject_on=4xx"

    def new_world(self):
        world = World()
        self.addCleanup(world.close)
        return world

    def cost(self, aggregates, order):
        """Claims, pages written and seconds for 300 refused events."""
        world = self.new_world()
        world.waybill("rules", f"order={order}", "dead-head=skip")
        world.put(event(n, f"{n % aggregates:03}") for n in range(300))
        # An open reader keeps all that is written in the log.
        with closing(sqlite3.connect(world.folder / "events.db")) as reader:
            reader.execute("BEGIN")
            reader.execute("SELECT count(*) FROM biz_outbox_event").fetchall()
            begun = time.monotonic()
            done = world.waybill("relay", "--to", self.rejecting, "--drain", "--json", "--lease", "10m", status=3)
            pages = (world.folder / "events.db-wal").stat().st_size // 4096
        return json.loads(done.stderr.splitlines()[-1])["claimed"], pages, time.monotonic() - begun

    def test_rejected_events_of_one_aggregate_cause_about_as_many_writes_as_those_of_many_aggregates(self):
        self.receiver.statuses["/"] = 400
        for order in ("none", "aggregate"):
            one, many = self.cost(1, order), self.cost(300, order)
            self.assertEqual((one[0], many[0]), (300, 300))
            # One aggregate goes event by event, and a window with free slots commits some 10 pages every 25 ms.
            by_time = 10 * one[2] / 0.025
            self.assertLessEqual(one[1], many[1] * 1.25 + by_time)  # the note about routes is written each second

    def test_an_endpoint_that_answers_410_is_shown_as_paused_and_does_not_block_other_endpoints(self):
        self.receiver.statuses["/gone"] = 410
        self.world.put(event(n, n, routing_key="gone" if n < 150 else "fine") for n in range(160))
        words = ("relay", "--to", self.receiver.url + "/{routing_key}", "--drain")
        self.assertIn("unavailable for routing_key=gone", self.world.waybill(*words, status=1).stderr)
        self.assertEqual(len(self.receiver.taken), 10)
        self.assertEqual(self.world.attempts(), 0)
        route = self.world.stats()["routes"][0]
        self.assertEqual((route["destination"], route["endpoints"][0]["endpoint"]), ("up", "routing_key=gone"))
        self.assertRegex(self.world.waybill("stats").stdout, "routing_key=gone +paused since")
        self.receiver.statuses.clear()
        self.pass_time()  # Each event that was refused has a wait of its own.
        self.world.waybill(*words)
        self.assertEqual(len(self.receiver.taken), 160)

    def test_one_events_410_in_batch_mode_holds_back_no_other_aggregate(self):
        with Receiver(lambda request: 410 if b'"E3"' in request.body else 204) as receiver:
            self.world.put(event(n, n) for n in range(20))
            relay = self.world.relay("--to", receiver.url + "/?mode=batch")
            eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 19)
            self.world.put(event(n, n) for n in range(20, 40))
            eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 39)
            self.assertEqual((stop(relay), self.world.attempts()), (0, 0))

    def test_the_relay_raises_its_limit_on_open_files_to_the_hard_one(self):
        self.world.put([event(1)])
        relay = self.world.start("sh", "-c", 'ulimit -Sn 256 && exec "$@"', "sh", WAYBILL, "relay", "--store",
                                 "sqlite:events.db", "--to", self.receiver.url)
        eventually(lambda: self.receiver.taken)
        soft, hard = resource.prlimit(relay.pid, resource.RLIMIT_NOFILE)
        self.assertEqual((stop(relay), soft), (0, min(hard, 65536)))

    def test_an_endpoint_that_comes_back_gets_its_backlog_once_and_in_order(self):
        self.receiver.statuses["/order.paid"] = 429
        self.world.put(event(n) for n in range(150))
        relay = self.world.relay("--to", self.receiver.url + "/{topic}", "--workers", "3")
        eventually(lambda: any("endpoints" in route for route in self.world.stats()["routes"]))
        self.receiver.statuses.clear()
        eventually(lambda: len(self.receiver.taken) >= 150)
        self.assertEqual(stop(relay), 0)
        self.assertEqual(self.receiver.taken, [f"E{n}" for n in range(150)])

    def test_dead_events_log_a_warning_with_a_command_that_retries_them(self):
        self.receiver.statuses["/"] = 400
        self.world.put(event(n, n) for n in range(6))
        words = ("relay", "--to", self.rejecting, "--drain")
        log = self.world.waybill(*words, status=3).stderr
        self.assertRegex(log, "more are dead: .*; --retry spreads attempts")
        command = re.findall("6 events died; `waybill (.*)`", log)[0]
        subprocess.run([WAYBILL, *shlex.split(command)], cwd=self.world.folder, check=True, capture_output=True)
        self.world.waybill(*words, status=3)
        self.world.waybill(*words)  # Events that were dead before do not count.

    def pass_time(self):
        """Makes all failed events due; the shortest of their waits in seconds."""
        with closing(sqlite3.connect(self.world.folder / "events.db")) as store, store:
            waiting = "biz_outbox_event WHERE publish_status = 3"
            (wait,) = store.execute(f"SELECT min(next_retry_time - update_time) FROM {waiting}").fetchone()
            store.execute("UPDATE biz_outbox_event SET next_retry_time = update_time WHERE next_retry_time IS NOT NULL")
        return wait / 1e6

    def test_the_documented_webhook_setup_makes_no_event_dead_during_an_hour_of_http_errors(self):
        manual = (ROOT / "docs/reference/http.md").read_text().replace("\\\n", "")
        line = re.findall(r"^\$ waybill relay --store sqlite:hooks.db (.*)", manual, re.MULTILINE)[0]
        words = shlex.split(line.replace(":9000", f":{self.receiver.port}"))
        (self.world.folder / "webhook.secret").write_text("whsec_" + "A" * 32)
        self.world.put(event(n, topic=str((400, 404, 500)[n % 3])) for n in range(30))
        self.receiver.statuses = {f"/hooks/{status}": status for status in (400, 404, 500)}
        seconds = 0
        while seconds <= 3600:
            self.world.waybill("relay", *words)
            self.assertEqual(self.world.stats()["dead"], 0)
            seconds += max(self.pass_time(), 60)  # A timer starts the relay once a minute at most.
        self.receiver.statuses.clear()
        self.world.waybill("relay", *words)
        self.assertEqual(len(set(self.receiver.taken)), 30)


if __name__ == "__main__":
    unittest.main()
