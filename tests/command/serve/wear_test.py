"""What `put` and `relay` write with profile=device."""

import json
import re
import subprocess
import unittest
from pathlib import Path

from tests.command.serve.running import DaemonTest
from tests.command.serve.server import WAYBILL, event, eventually
from tests.support.testkit.prometheus import get, samples

DEVICE = "sqlite:device.db?profile=device"


def figure(process, file, name):
    words = Path(f"/proc/{process.pid}/{file}").read_text().split()
    return int(words[words.index(name + ":") + 1])


def reading(number):
    return json.dumps(event(f"{number:06}", event_payload={"v": "x" * 248})) + "\n"


class Wear(DaemonTest):
    def setUp(self):
        super().setUp()
        self.world.waybill("init", "--preset", "device", store=DEVICE)

    def test_storing_and_delivering_a_single_event_writes_less_than_10_kb(self):
        relay = self.world.start(WAYBILL, "relay", "--store", DEVICE, "--to", "stdout:", stdout=subprocess.PIPE,
                                 stderr=subprocess.DEVNULL)
        put = self.world.start(WAYBILL, "put", "--store", DEVICE, "--batch", "1", stdin=subprocess.PIPE,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.keep(put.stdin)
        count, written = 60, []
        for number in range(count + 1):
            print(reading(number), end="", file=put.stdin, flush=True)
            self.assertEqual(json.loads(relay.stdout.readline())["id"], f"E{number:06}")
            written.append(sum(figure(one, "io", "wchar") for one in (put, relay)))
        # From the first event on, since ThreadSanitizer writes a file at the start.
        # Each event's line on stdout is counted as well: it is about what the checkpoint has yet to write.
        self.assertLess((written[-1] - written[0]) / count, 10_000)

    def test_probing_a_destination_that_stays_unreachable_causes_no_further_disk_writes(self):
        self.world.waybill("put", stdin=reading(1) + reading(2), store=DEVICE)
        self.start("relay", f'store = "{DEVICE}"\nlisten = "0"\n[[route]]\nto = "exec:./none"\nbreaker = "50ms"\n')
        port = int(eventually(lambda: re.search(r"on port (\d+)", self.read("log")))[1])

        def probes():
            return sum(value for name, _, value in samples(get(port, "/metrics")[1])
                       if name == "waybill_destination_unavailable_total")

        def stays_unwritten():
            files = [self.folder / ("device.db" + end) for end in ("", "-wal", "-mark")]
            before, tries = [file.read_bytes() for file in files], probes()
            eventually(lambda: probes() > tries + 25)
            return before == [file.read_bytes() for file in files]

        eventually(stays_unwritten)


if __name__ == "__main__":
    unittest.main()
