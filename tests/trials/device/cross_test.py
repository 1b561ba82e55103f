"""The main job on another architecture; run by tools/device. WAYBILL_COMMAND starts that program, WAYBILL_NATIVE is
this machine's, and WAYBILL_EVENTS may name an NDJSON file to take the events from."""

import datetime
import json
import os
import random
import subprocess
import unittest
from pathlib import Path

from tests.trials.device.rig import PATIENCE, PROFILE, WAYBILL, Rig, event
from tests.integration.interop.wrong_clock import wrong_clock  # isort: skip

NATIVE = os.environ["WAYBILL_NATIVE"]
# The emulator's clock is the program's. The library is not for the program itself.
IN_2039 = ("env", "QEMU_UNSET_ENV=LD_PRELOAD",
           *map("=".join, wrong_clock(FAKETIME="@2039-06-01 00:00:00").items()))


def sample_events():
    if name := os.environ.get("WAYBILL_EVENTS"):
        return [json.loads(line) for line in Path(name).read_bytes().splitlines()]
    chance = random.Random(1)
    return [event(n, event_payload={"n": chance.getrandbits(63), "text": 'é温🌡"\n' * chance.randrange(10)})
            for n in range(25)]


class Cross(unittest.TestCase):
    events = sample_events()

    def setUp(self):
        self.rig = self.enterContext(Rig())

    def call(self, program, verb, *words, events=(), store=PROFILE):
        done = subprocess.run([*program, verb, "--store", store, *words], cwd=self.rig.folder, capture_output=True,
                              input="".join(json.dumps(one) + "\n" for one in events).encode(), timeout=3 * PATIENCE)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def drain(self, program, **more):
        done = self.call(program, "relay", "--to", "stdout:", "--drain", **more)
        return [json.loads(line) for line in done.stdout.splitlines()]

    def assert_all(self, delivered):
        self.assertEqual([one["id"] for one in delivered], [one["event_no"] for one in self.events])
        self.assertTrue([one["data"] for one in delivered] == [one["event_payload"] for one in self.events])

    def test_a_store_file_written_on_one_architecture_works_on_another(self):
        for first, second, store in ((WAYBILL, NATIVE, "sqlite:a.db"), (NATIVE, WAYBILL, "sqlite:b.db?profile=device")):
            with self.subTest(first):
                self.call([first], "init", store=store)
                self.call([first], "put", events=self.events[:20], store=store)
                put = self.call([second], "put", "--json", events=self.events, store=store)
                self.assertEqual(json.loads(put.stdout)["duplicates"], 20)
                self.assert_all(self.drain([second], store=store))
                self.assertEqual(self.drain([first], store=store), [])

    def test_a_zeromq_subscriber_receives_all_events(self):
        self.call([WAYBILL], "put", events=self.events)
        self.rig.relay("zmq+pub")
        self.assertEqual(self.rig.subscribe("zmq+pub", len(self.events)).wait(timeout=3 * PATIENCE), 0)
        self.assert_all(self.rig.received())

    def touch_in_2039(self):
        moment = datetime.datetime(2039, 6, 1).timestamp()
        for path in (self.rig.folder, *self.rig.folder.iterdir()):
            os.utime(path, (moment, moment))

    def test_delivery_works_when_the_clock_and_file_times_are_in_2039(self):
        self.touch_in_2039()
        put = self.call([*IN_2039, WAYBILL], "put", "--log-format", "json", events=self.events)
        self.assertEqual(json.loads(put.stderr.splitlines()[-1])["time"][:4], "2039")
        self.touch_in_2039()
        delivered = self.drain([*IN_2039, WAYBILL])
        self.assert_all(delivered)
        self.assertEqual({one["time"][:4] for one in delivered}, {"2039"})

    def test_a_store_file_of_3_gb_still_gets_its_data_loss_detection_file(self):
        mark = self.rig.folder / "device.db-mark"
        mark.unlink(missing_ok=True)
        os.truncate(self.rig.folder / "device.db", 3 << 30)
        self.call([WAYBILL], "put", events=self.events[:1])
        self.assertGreater(mark.stat().st_size, 0)


if __name__ == "__main__":
    unittest.main()
