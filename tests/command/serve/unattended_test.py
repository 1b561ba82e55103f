"""An unattended device keeps its alarms, goes on behind dead and dropped events, and tells of its losses."""

import contextlib
import json
import sqlite3
import subprocess
import time
import unittest
from typing import Any

from tests.command.serve.server import WAYBILL, stop
from tests.command.serve.world import PATIENCE, World, event, eventually

DROPS = "on_full=drop_oldest&drop_order=debug.*,*,alarm"
CLAIMING = ("--write-once=false",)
UNATTENDED = ("--cancel-dead", "*")
# The destination refuses what says `poison`, and keeps the rest. It is down while its shell, `link`, is missing.
DESTINATION = """#!./link
event=$(cat)
case $event in *poison*) exit 1;; esac
printf '%s\\n' "$event" >> taken
"""


def reading(name: str, topic: str = "temp", size: int = 10) -> dict[str, Any]:
    return {**event(0), "event_no": name, "topic": topic, "event_payload": "x" * size}


class Device(unittest.TestCase):
    def begin(self, bounds: str) -> None:
        self.world = World()
        self.addCleanup(self.world.close)
        self.store = f"sqlite:events.db?profile=device&synchronous=normal&{bounds}"
        program = self.world.folder / "deliver"
        program.write_text(DESTINATION)
        program.chmod(0o755)
        self.link = self.world.folder / "link"
        self.link.symlink_to("/bin/sh")
        (self.world.folder / "taken").touch()

    def put(self, *events: dict[str, Any], status: int = 0) -> None:
        lines = "".join(json.dumps(one) + "\n" for one in events)
        self.world.waybill("put", "--batch", "1", stdin=lines, store=self.store, status=status)

    def relay(self, *words: str) -> Any:
        (self.world.folder / "relay.toml").write_text(
            '[[route]]\nto = "exec:./deliver?other=reject"\nbreaker = "50ms"\n')
        return self.world.start(WAYBILL, "relay", "--store", self.store, "--config", "relay.toml", *words,
                                stderr=subprocess.DEVNULL)

    def taken(self) -> list[str]:
        return [json.loads(line)["id"] for line in (self.world.folder / "taken").read_text().split("\n")[:-1]]

    def has_problem(self, kind: str) -> bool:
        return any(one["kind"] == kind for one in self.world.stats().get("problems", []))

    def sql(self, script: str) -> None:
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db", timeout=PATIENCE)) as store:
            store.executescript(script)


class GoingOn(Device):
    def test_the_manuals_device_settings_keep_alarms_through_an_outage_and_recover_unattended(self) -> None:
        for bound, size, flags in (("max_events=20", 10, CLAIMING), ("max_bytes=1MiB", 20_000, ())):
            with self.subTest(bound):
                self.begin(f"{bound}&{DROPS}")
                self.world.waybill("rules", "dead-head=skip")
                self.link.unlink()
                relay = self.relay(*UNATTENDED, *flags)
                self.put(reading("poison0", "alarm"), reading("alarm0", "alarm"), reading("debug", "debug.heap"))
                eventually(lambda: self.has_problem("down"))
                self.put(*(reading(f"old{n}", size=size) for n in range(60)), reading("alarm1", "alarm"))
                self.link.symlink_to("/bin/sh")
                eventually(lambda: "alarm1" in self.taken())
                # More dead alarms than the buffer holds would leave no room for readings, were they kept.
                for some in range(6):
                    self.put(*(reading(f"poison{some}.{n}", "alarm", size) for n in range(10)), reading(f"new{some}"))
                    eventually(lambda some=some: f"new{some}" in self.taken())
                self.assertEqual(stop(relay), 0)
                kept = len(self.taken()) - 8
                self.assertEqual(self.taken(), ["alarm0", *(f"old{n}" for n in range(60 - kept, 60)), "alarm1",
                                                *(f"new{n}" for n in range(6))])
                stats = self.world.stats()
                self.assertEqual(stats["dropped_by_class"],
                                 [{"class": "*", "events": 60 - kept}, {"class": "debug.*", "events": 1}])
                self.assertEqual((stats["dead"], stats["backlog"], stats["dropped"]), (0, 0, 61 - kept))

    def test_a_dead_event_blocks_its_aggregate_only_until_it_is_dropped(self) -> None:
        for flags in ((), CLAIMING):
            with self.subTest(flags):
                self.begin(f"max_events=5&{DROPS}")
                self.relay(*flags)
                self.put(reading("poison"), *(reading(f"r{n}") for n in range(4)))
                eventually(lambda: self.has_problem("blocked"))
                self.assertEqual(self.taken(), [])
                self.put({**reading("other"), "aggregate_id": "2"})
                eventually(lambda: len(self.taken()) == 5)
                self.assertEqual([one for one in self.taken() if one != "other"], [f"r{n}" for n in range(4)])

    def test_an_event_that_died_earlier_stops_blocking_once_the_unattended_settings_are_used(self) -> None:
        self.begin(f"max_events=5&{DROPS}")
        self.put(reading("poison", "alarm"), reading("behind"))
        self.assertEqual(self.relay("--drain").wait(PATIENCE), 3)
        self.assertEqual(self.taken(), [])
        self.world.waybill("rules", "dead-head=skip")
        self.relay(*UNATTENDED)
        eventually(lambda: self.taken() == ["behind"])

    def test_dead_events_fill_max_events_unless_the_unattended_settings_cancel_them(self) -> None:
        for flags, status in (((), 1), (UNATTENDED, 0)):
            self.begin("max_events=3")
            self.put(*({**reading(f"poison{n}"), "aggregate_id": str(n)} for n in range(3)))
            self.assertEqual(self.relay("--drain", *flags).wait(PATIENCE), 3)
            self.put(reading("new"), status=status)


class Telling(Device):
    def check(self, *words: str, status: int = 1) -> str:
        return str(self.world.waybill("check", *words, status=status).stdout)

    def metrics(self) -> str:
        self.world.serve()
        return str(self.world.metrics())

    def salvaged(self, seconds_ago: int) -> None:
        self.sql(f"REPLACE INTO waybill_counter VALUES ('salvage_lost', 5), "
                 f"('last_salvage', {int(time.time() - seconds_ago) * 10**6});"
                 "REPLACE INTO waybill_note VALUES ('salvaged', '2026-12-29T10:00:00Z: 3 events are lost: 151 to 153')")

    def test_stats_check_and_metrics_show_the_dropped_events_of_each_priority(self) -> None:
        self.begin(f"max_events=1&{DROPS}")
        self.put(*(reading(f"E{n}", topic) for n, topic in enumerate(["alarm", "debug.a", "debug.b", "temp"])))
        self.assertRegex(self.world.waybill("stats").stdout, r"\ndropped +3 .*\n  \* +1 .*\n  debug\.\* +2 ")
        self.assertIn("has dropped 3 undelivered events in all: 1 of *, 2 of debug.* (WARNING)", self.check())
        self.assertIn("2 of debug.*", json.loads(self.check("--json"))["lost"]["findings"][0]["detail"])
        self.assertIn('\nwaybill_class_dropped_total{class="debug.*"} 2\n', self.metrics())
        self.assertEqual(self.world.get("stats")["dropped_by_class"][1], {"class": "debug.*", "events": 2})

    def test_check_warns_about_a_recently_salvaged_file_even_after_later_events_are_dropped(self) -> None:
        self.begin(f"max_events=1&{DROPS}")
        told = "the damaged file was salvaged: 3 events are lost: 151 to 153"
        self.salvaged(25 * 3600)
        self.assertNotIn(told, self.check(status=0))
        self.assertIn(told, self.check("--lost-within", "30d"))
        self.salvaged(60)
        self.put(reading("E1"), reading("E2"))
        self.assertIn(f"1 of *; {told} (WARNING)", self.check())
        jobs = "sqlite:events.db?table=biz_message_event"
        self.assertIn(told, self.world.waybill("check", store=jobs, status=1).stdout)
        self.assertRegex(self.world.waybill("stats").stdout, r"\nlost +5 ")
        self.assertIn(("lost", "salvage"), [(one["kind"], one["name"]) for one in self.world.stats()["problems"]])
        page = self.metrics()
        for line in ("waybill_events_lost_total 5\n", "waybill_events_accepted_total 7\n",
                     "waybill_store_salvaged_timestamp_seconds 1"):
            self.assertIn("\n" + line, page)


if __name__ == "__main__":
    unittest.main()
