"""The command under a clock that is wrong, and is set while it runs (libfaketime)."""

import contextlib
import json
import os
import sqlite3
import subprocess
import time
import unittest
from datetime import datetime, timedelta, timezone

from tests.integration.interop.wrong_clock import LIBRARY, wrong_clock  # isort: skip
from tests.command.serve.running import has
from tests.command.serve.server import stop
from tests.command.serve.world import World, event, eventually

TEN_YEARS = 3650 * 86400
# Notes each event, and holds it while the file `hold` is there.
TAKER = 'echo "$WAYBILL_EVENT_NO" >> taken; while test -e hold; do sleep 0.05; done; test ! -e refuse\n'


def from_now(text):
    return datetime.fromisoformat(text) - datetime.now(timezone.utc)


class WrongClock(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder
        (self.folder / "taker").write_text(TAKER)
        (self.folder / "taken").touch()
        self.set_clock(TEN_YEARS)
        self.faked = wrong_clock(FAKETIME_TIMESTAMP_FILE=str(self.folder / "clock"), FAKETIME_NO_CACHE="1")

    def set_clock(self, seconds):
        (self.folder / "next").write_text(f"{seconds:+}\n")
        (self.folder / "next").replace(self.folder / "clock")

    def relay(self, *words, to="exec:sh taker?timeout=5m"):
        """Its route has a name, so that relays with different programs work side by side."""
        config = self.folder / f"relay{len(list(self.folder.glob('relay*.toml')))}.toml"
        config.write_text(f'[[route]]\nname = "taker"\nto = "{to}"\n')
        return self.world.start(os.environ["WAYBILL_COMMAND"], "relay", "--store", "sqlite:events.db", "--order",
                                "aggregate", "--config", config, *words,
                                env={**os.environ, **self.faked}, stderr=subprocess.DEVNULL)

    def taken(self):
        return (self.folder / "taken").read_text().split()

    def row(self, number):
        return self.world.lines("show", number)[0]

    def die_with_a_lease(self, lease):
        self.world.put([event(1), event(2)])
        (self.folder / "hold").touch()
        relay = self.relay("--lease", lease, "--batch", "1")
        eventually(self.taken)
        relay.kill()
        relay.wait()
        (self.folder / "hold").unlink()

    def said(self, *words, status=0):
        done = self.world.waybill(*words, status=status)
        return done.stdout + done.stderr

    def drain(self, **environment):
        lines = self.world.waybill("relay", "--drain", "--order", "aggregate", "--to", "stdout:", **environment).stdout
        return [json.loads(line)["id"] for line in lines.splitlines()]

    def test_a_lease_from_before_the_clock_was_set_back_is_reported_and_keeps_its_length(self):
        self.die_with_a_lease("10m")
        self.assertRegex(self.said("show", "E1"), "the clock was set back; it runs out 10m")
        self.assertRegex(self.said("doctor", status=1), "warning +clock-step .* 1 event began in the future")
        self.assertRegex(self.said("check", status=1), r"clock set back: 1 event .* ahead=1;")
        self.assertIn("in the future (WARNING)", self.said("check", status=1))
        self.assertNotIn("in the future (WARNING)", self.said("check", "--ahead-warn", "0", status=1))
        self.assertEqual(self.drain(), [])
        self.set_clock(601)
        self.assertEqual(self.drain(**self.faked), ["E1", "E2"])
        self.assertNotIn("ahead", self.said("check"))

    def test_cancel_needs_no_relay_to_free_an_event_leased_before_the_clock_was_set_back(self):
        self.die_with_a_lease("10m")
        before = self.row("E1")
        self.assertIn("try again in 10m", self.said("cancel", "E1", "--dry-run", status=1))
        self.assertEqual(self.row("E1"), before)
        self.assertIn("try again in", self.said("retry", "E1", status=1))
        self.set_clock(601)
        self.world.waybill("cancel", "E1", **self.faked)
        self.assertEqual(self.drain(), ["E2"])

    def test_setting_the_clock_back_corrects_retry_times_but_not_scheduled_times(self):
        wanted = (datetime.now(timezone.utc) + timedelta(days=4000)).strftime("%Y-%m-%dT00:00:00.000000Z")
        self.world.waybill("put", stdin=json.dumps(event(0, 0, next_retry_time=wanted)), **self.faked)
        self.world.put([event(1), event(2)])
        (self.folder / "refuse").touch()
        self.relay()
        eventually(lambda: self.row("E1")["retry_count"] == 1)
        (self.folder / "refuse").unlink()
        self.set_clock(0)
        eventually(lambda: from_now(self.row("E1")["next_retry_time"]) <= timedelta(seconds=66))
        self.set_clock(67)
        eventually(lambda: self.taken() == ["E1", "E1", "E2"])
        self.assertEqual(self.row("E0")["next_retry_time"], wanted)

    def test_a_retried_event_is_found_behind_many_scheduled_ones_after_the_clock_is_set_back(self):
        self.world.put([event(1, max_retry_count=1)])
        self.world.waybill("relay", "--drain", "--to", "exec:false", status=3)
        self.world.waybill("retry", "E1", **self.faked)
        with contextlib.closing(sqlite3.connect(self.folder / "events.db")) as database, database:
            database.executemany(
                "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,"
                " publish_channel, event_payload, next_retry_time) VALUES (?, 'A', '1', 'T', 's', 'MQ', '1', ?)",
                ((f"S{number}", 2**53) for number in range(25000)))
        self.set_clock(0)
        self.relay(to="exec:true")
        eventually(lambda: self.row("E1")["published_time"])

    def test_a_clock_change_takes_no_event_from_a_worker_that_is_delivering_it(self):
        self.set_clock(0)
        self.world.put([event(1), event(2)])
        (self.folder / "hold").touch()
        self.relay("--lease", "10m")
        eventually(self.taken)
        # The other relay has looked at the clock once it has delivered something.
        self.world.put([event(3, 3)])
        self.relay(to="exec:true")
        eventually(lambda: self.row("E3")["published_time"])
        for error in (TEN_YEARS, 0):
            self.set_clock(error)
            eventually(lambda error=error: 0 < from_now(self.row("E1")["lock_until"]).total_seconds() - error <= 601)
            self.assertEqual(self.row("E1")["version"], 1)
        (self.folder / "hold").unlink()
        eventually(lambda: self.row("E2")["published_time"])
        self.assertEqual(self.taken(), ["E1", "E2"])

    def test_after_a_boot_in_1970_replay_positions_still_rise_and_nothing_is_purged(self):
        if not has("zmq+pub"):
            self.skipTest("built without ZeroMQ")
        url = f"zmq+pub+ipc://{self.folder}/pub"

        def received(count, *words):
            lines = self.world.waybill("subscribe", url, "--from", "start", "--count", str(count), *words).stdout
            return [json.loads(line)["id"] for line in lines.splitlines()]

        for number, offset in enumerate((0, 86400 - int(time.time()))):
            self.set_clock(offset)
            self.world.waybill("put", stdin=json.dumps(event(number)), **self.faked)
            relay = self.relay(to=f"{url}?replay={self.folder}/replay")
            self.assertEqual(received(1, "--state", "state"), [f"E{number}"])
            self.assertEqual(received(number + 1), ["E0", "E1"][:number + 1])
            self.assertEqual(stop(relay), 0)
        for verb in ("doctor", "check"):
            self.assertIn("clock is not set", self.world.waybill(verb, status=1, **self.faked).stdout)
        self.assertIn("0 events purged", self.said("purge", "--older-than", "30d"))

    def test_an_event_dated_in_the_future_does_not_hide_an_old_one_from_check(self):
        self.world.waybill("put", stdin=json.dumps(event(1)), **self.faked)
        self.assertIn("from the future", self.said("check", status=1))
        self.set_clock(-2 * 86400)
        self.world.waybill("put", stdin=json.dumps(event(2)), **self.faked)
        self.assertIn("oldest 2d", self.said("check", status=2))


if __name__ == "__main__":
    if LIBRARY is None:
        print("TEST SKIPPED: libfaketime is not installed")
    else:
        unittest.main()
