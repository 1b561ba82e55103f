"""What a reading costs over HTTPS when a running relay sends in rounds. Prints the figures of the manual."""

import datetime
import gzip
import json
import random
import ssl
import subprocess
import time
import unittest

from tests.trials.device.link import Link
from tests.trials.device.rig import PATIENCE, Receiver, Rig, eventually
from tests.support.testkit.certificates import new_certificate

READINGS = 60  # in a round
MOST_BYTES = 80  # for a reading
REST = 3  # seconds
ROUNDS = 4


class Rounds(unittest.TestCase):
    def setUp(self):
        self.rig, self.chance = self.enterContext(Rig()), random.Random(1)
        self.rig.waybill("init", "--preset", "device")
        self.written, self.arrived, self.arrived_at = 0, set(), 0
        self.measured_at = datetime.datetime.now(datetime.UTC) - datetime.timedelta(days=1)

    def start(self, idle_seconds):
        def answer(request):
            request.connection.settimeout(idle_seconds)
            is_packed = request.headers["Content-Encoding"] == "gzip"
            events = json.loads(gzip.decompress(request.body) if is_packed else request.body)
            self.arrived_at = request.time
            self.arrived.update(event["id"] for event in events)
            return 204

        certificate, key = new_certificate(self.rig.folder, "localhost")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self.receiver = self.enterContext(Receiver(answer, tls=tls))
        self.link = self.enterContext(Link(self.receiver.port))
        url = f"https://localhost:{self.link.port}/events?mode=batch&compression=gzip&ca_file={certificate}"
        self.rig.limited("relay", "--to", url, "--every", f"{REST}s")
        self.put = self.rig.limited("put", stdin=subprocess.PIPE)
        self.addCleanup(self.put.stdin.close)

    def write(self, count):
        """One at a time, as a sensor does. Their times lie five seconds apart, since close ones compress better."""
        for _ in range(count):
            self.written += 1
            self.measured_at += datetime.timedelta(seconds=self.chance.uniform(4.9, 5.1))
            print(json.dumps({"event_no": f"T{self.written}", "aggregate_type": "SENSOR", "aggregate_id": "7",
                              "event_type": "MEASURED", "topic": "temperature",
                              "create_time": self.measured_at.isoformat(),
                              "event_payload": {"c": self.chance.randint(150, 300) / 10}}, separators=",:"),
                  file=self.put.stdin, flush=True)
            time.sleep(0.01)
        eventually(lambda: self.rig.waybill("show", f"T{self.written}", status=None).returncode == 0)

    def await_round(self):
        eventually(lambda: len(self.arrived) == self.written and self.link.idle_seconds() > 0.7)

    def bytes_for_a_reading(self, idle_seconds):
        self.start(idle_seconds)
        self.write(1)  # It goes at once, and begins the first rest.
        self.await_round()
        rounds, end = [], time.monotonic() + PATIENCE
        while len(rounds) < ROUNDS:
            self.assertLess(time.monotonic(), end, "the machine is too busy to write a round's readings in one rest")
            carried, requests, rests_until = self.link.carried, len(self.receiver.requests), self.arrived_at + REST
            self.write(READINGS)
            is_one_round = time.monotonic() < rests_until
            self.await_round()
            if is_one_round:
                rounds.append((self.link.carried - carried, len(self.receiver.requests) - requests))
        cost = sum(size for size, _ in rounds) / (ROUNDS * READINGS)
        print(f"\n{cost:.1f} bytes a reading; bytes and requests of each round: {rounds}", flush=True)
        return cost

    def test_a_reading_costs_at_most_80_bytes_if_the_receiver_closes_idle_connections(self):
        self.assertLessEqual(self.bytes_for_a_reading(idle_seconds=0.5), MOST_BYTES)

    def test_a_reading_costs_at_most_80_bytes_if_the_receiver_keeps_connections(self):
        self.assertLessEqual(self.bytes_for_a_reading(idle_seconds=None), MOST_BYTES)


if __name__ == "__main__":
    unittest.main()
