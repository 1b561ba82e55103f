"""A device's SQLite, a relay, `waybill serve` over TLS on MySQL, a relay, a subscriber over ZeroMQ. Producer, relays,
server are killed at random and come back; then every event has arrived. WAYBILL_TEST_SEED repeats a run's choices."""

import contextlib
import json
import os
import random
import subprocess
import time
import unittest
from collections import defaultdict

from tests.command.serve.server import WAYBILL, Shop, World, event, eventually, free_port, mysql_servers, rounds

TOKEN = "device-7-0123456789abcdef"
KILLS_OF_EACH = min(4, rounds(4))  # fewer than an event's attempts: a lease that ran out counts as one
AGGREGATES = 40
QUICK = ("--lease", "1500ms", "--recovery", "200ms", "--poll", "100ms", "--retry", "100ms", "--order", "aggregate")


class Part:
    """A process that is started again whenever it ended."""

    def __init__(self, world, name, words):
        self.world, self.name, self.words, self.process = world, name, words, None
        self.log = (world.folder / f"{name}.log").open("ab")
        world.logs.append(self.log)

    def tend(self):
        if self.process is None or self.process.poll() is not None:
            self.process = self.world.start(WAYBILL, *self.words(), stdout=self.log, stderr=self.log)

    def kill(self):
        self.process.kill()
        self.process.wait()


class Producer(Part):
    """Puts events in portions; a portion whose `put` was killed is put again."""

    def __init__(self, world):
        super().__init__(world, "producer", self.next_portion)
        self.last = 0

    def next_portion(self):
        if self.process is None or self.process.returncode == 0:
            numbers = range(self.last + 1, self.last + 31)
            self.last = numbers[-1]
            events = [event(f"{number:06}", number % AGGREGATES, max_retry_count=100) for number in numbers]
            (self.world.folder / "portion").write_text("".join(json.dumps(one) + "\n" for one in events))
        return "put", "--store", "sqlite:events.db", "--batch", "10", "portion"

    def finish(self):
        while self.process.wait() != 0:
            self.tend()


class DeviceToSubscriber(unittest.TestCase):
    def setUp(self):
        seed = int(os.environ.get("WAYBILL_TEST_SEED") or random.randrange(10**6))
        print(f"WAYBILL_TEST_SEED={seed}", flush=True)
        self.chance = random.Random(seed)
        self.world = World()
        self.world.logs = []
        self.addCleanup(self.close)

    def close(self):
        self.world.close()
        for log in self.world.logs:
            log.close()

    def certify(self):
        words = ("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=central"
                 " -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.pem").split()
        subprocess.run(words, cwd=self.world.folder, check=True, capture_output=True)
        (self.world.folder / "token").write_text(TOKEN)
        (self.world.folder / "tokens").write_text(f"ingest device-7 {TOKEN}\n")

    def parts(self, central):
        """The producer first."""
        port = free_port()
        api = lambda: (f"https://127.0.0.1:{port}/api/v1/events?token_file=token&ca_file=tls.pem&timeout=1s"
                       f"&mode={self.chance.choice(['binary', 'structured', 'batch'])}")
        publish = f"zmq+pub+ipc://{self.world.folder}/pub?replay={self.world.folder}/replay"
        return [
            Producer(self.world),
            Part(self.world, "device", lambda: ("relay", "--store", "sqlite:events.db", "--to", api(), *QUICK)),
            Part(self.world, "serve", lambda: ("serve", "--store", central, "--listen", port, "--tokens", "tokens",
                                               "--certificate", "tls.pem", "--key", "tls.key")),
            Part(self.world, "central", lambda: ("relay", "--store", central, "--to", publish, *QUICK)),
        ]

    def trouble(self, parts):
        strikes = parts * KILLS_OF_EACH
        self.chance.shuffle(strikes)
        for victim in strikes:
            end = time.monotonic() + self.chance.uniform(0.1, 0.9)
            while time.monotonic() < end:
                for part in parts:
                    part.tend()
                time.sleep(0.01)
            victim.kill()
        for part in parts:
            part.tend()
        parts[0].finish()

    def received(self):
        """Event numbers in the order of their first arrival."""
        lines = (self.world.folder / "subscriber.log").read_text().split("\n")[:-1]
        return list(dict.fromkeys(json.loads(line)["id"] for line in lines))

    def run_on(self, central):
        self.world.waybill("init", store=central)
        parts = self.parts(central)
        output = (self.world.folder / "subscriber.log").open("wb")
        self.world.logs.append(output)
        self.world.start(WAYBILL, "subscribe", f"zmq+pub+ipc://{self.world.folder}/pub", "--from", "start",
                         stdout=output, stderr=subprocess.DEVNULL)
        self.trouble(parts)
        expected = [f"E{number:06}" for number in range(1, parts[0].last + 1)]
        device = self.world.waybill("list", "--json", "--limit", "100000").stdout.splitlines()
        self.assertEqual(sorted(json.loads(line)["event_no"] for line in device), expected)
        with contextlib.suppress(AssertionError):  # the next line says which are missing
            eventually(lambda: len(self.received()) >= len(expected))
        received = self.received()
        self.assertEqual(sorted(received), expected)
        stored = self.world.waybill("list", "--json", "--limit", "100000", store=central).stdout.splitlines()
        self.assertEqual(sorted(json.loads(line)["event_no"] for line in stored), expected)
        by_aggregate = defaultdict(list)
        for event_no in received:
            by_aggregate[int(event_no[1:]) % AGGREGATES].append(event_no)
        for numbers in by_aggregate.values():
            self.assertEqual(numbers, sorted(numbers))
        print(f"{len(expected)} events, {4 * KILLS_OF_EACH} kills", flush=True)

    def test_every_event_arrives_though_everybody_is_killed(self):
        self.certify()
        with Shop(mysql_servers()[0], "chain") as shop:
            self.run_on(shop.url)


if __name__ == "__main__":
    unittest.main(verbosity=2)
