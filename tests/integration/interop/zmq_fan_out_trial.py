"""Two relays with one ZeroMQ route and three subscribers are killed, paused and restarted while events are written.

The trial fails unless each subscriber has every event, first seen in the order of its aggregate, and reports no gap.
"""

import argparse
import json
import random
import signal
import subprocess
import sys
import time
from collections import defaultdict

from tests.support.testkit import PATIENCE, WAYBILL, Server, WaitedInVain, eventually, run_trial, say, waybill

HIGH_WATER = 100


class Program:
    """Each of its runs prints to a file of its own, since a kill may leave half a line."""

    def __init__(self, stack, folder, name, *words):
        self.folder, self.name, self.words, self.runs = folder, name, words, 0
        self.start()
        stack.callback(self.end, signal.SIGKILL)

    def start(self):
        self.runs += 1
        with (self.folder / f"{self.name}.{self.runs}").open("w") as output, self.log.open("a") as errors:
            self.process = subprocess.Popen([WAYBILL, *map(str, self.words)], stdout=output, stderr=errors)

    @property
    def log(self):
        return self.folder / f"{self.name}.log"

    def end(self, how):
        self.process.send_signal(how)
        self.process.wait(PATIENCE)

    def events(self):
        texts = ((self.folder / f"{self.name}.{run}").read_text() for run in range(1, self.runs + 1))
        return [json.loads(line) for text in texts for line in text.split("\n")[:-1]]


class Site:
    def __init__(self, stack, folder, options):
        self.chance, self.written = random.Random(options.seed), 0
        self.store = f"sqlite:{folder}/events.db"
        if options.store != "sqlite":
            server = Server.of(stack, options.store)
            server.start()
            self.store = server.url
        waybill("init", self.store)
        self.relays, self.subscribers = [], []
        for name in "ab":
            config = folder / f"{name}.toml"
            config.write_text(f'[[route]]\nname = "local"\nto = "zmq+pub+ipc://{folder}/{name}?hwm={HIGH_WATER}"\n')
            self.relays.append(Program(stack, folder, f"relay-{name}", "relay", "--store", self.store, "--config",
                                       config, "--lease", "2s"))
        for number, name in enumerate("aab"):
            self.subscribers.append(Program(stack, folder, f"subscriber-{number}", "subscribe",
                                            f"zmq+pub+ipc://{folder}/{name}?hwm={HIGH_WATER}", "--from", "start",
                                            "--state", folder / f"state-{number}"))

    def write(self, count):
        numbers, self.written = range(self.written, self.written + count), self.written + count
        waybill("put", self.store, stdin="".join(
            json.dumps({"event_no": f"E{n}", "aggregate_type": "SENSOR", "aggregate_id": str(self.chance.randrange(20)),
                        "event_type": "MEASURED", "topic": "temp.in", "event_payload": n}) + "\n" for n in numbers))

    def pause(self, program, seconds):
        program.process.send_signal(signal.SIGSTOP)
        time.sleep(seconds)
        program.process.send_signal(signal.SIGCONT)

    def disturb(self):
        program = self.chance.choice(2 * self.relays + self.subscribers)
        deed = self.chance.choice(["kill", "kill", "stop", "pause", "signals", "resend"])
        say(f"{deed} {program.name} at event {self.written}")
        self.write(self.chance.choice([1, 20, 30 * HIGH_WATER]))
        if deed in ("kill", "stop"):
            program.end(signal.SIGKILL if deed == "kill" else signal.SIGTERM)
            self.write(20)
            time.sleep(self.chance.choice([0, 0.3, 5 if program in self.relays else 1]))  # 5 s allow a takeover.
            program.start()
        elif deed == "pause":
            self.pause(program, self.chance.choice([0.2, 3]))
        elif deed == "signals":
            for _ in range(100):
                self.pause(program, 0.001)
        else:
            waybill("send", self.store, "--again", f"E{self.chance.randrange(self.written)}", status=None)

    def freeze_leader(self):
        """The other relay takes over, and the frozen one wakes up to find its route gone."""
        def leader():
            relays = json.loads(waybill("who", self.store, "--json").stdout)["relays"]
            pids = {one["pid"] for one in relays if one["state"] == "running" and not one["routes"][0]["stands_by"]}
            return next((one for one in self.relays if {one.process.pid} == pids), None)

        frozen = eventually(leader, "a leader")
        frozen.process.send_signal(signal.SIGSTOP)
        eventually(lambda: leader() not in (frozen, None), "a takeover", seconds=90 + PATIENCE)
        self.write(500)
        frozen.process.send_signal(signal.SIGCONT)
        for _ in range(10):
            self.write(20)

    def faults_of(self, subscriber):
        try:
            eventually(lambda: len({event["id"] for event in subscriber.events()}) == self.written,
                       seconds=2 * PATIENCE)
        except WaitedInVain:
            yield f"{subscriber.name} has {len({event['id'] for event in subscriber.events()})} of {self.written}"
        by_aggregate = defaultdict(list)
        for event in {event["id"]: event for event in subscriber.events()}.values():
            by_aggregate[event["subject"]].append(event["data"])
        if any(numbers != sorted(numbers) for numbers in by_aggregate.values()):
            yield f"{subscriber.name} got an aggregate out of order"
        if "may be missing" in subscriber.log.read_text():
            yield f"{subscriber.name} has reported a gap"


def play(stack, folder, options):
    site = Site(stack, folder, options)
    for _ in range(options.rounds):
        site.disturb()
    if options.freeze:
        site.freeze_leader()
    site.write(20)
    faults = [fault for subscriber in site.subscribers for fault in site.faults_of(subscriber)]
    ended = [one.name for one in site.relays + site.subscribers if one.process.poll() is not None]
    print(f"{site.written} events in {options.rounds} rounds")
    return faults + [f"{name} has ended by itself" for name in ended]


parser = argparse.ArgumentParser(prog="tools/dev/trial fan-out", description=__doc__)
parser.add_argument("--store", choices=["sqlite", "mariadb", "mysql9", "postgres"], default="sqlite")
parser.add_argument("--rounds", type=int, default=25)
parser.add_argument("--freeze", action="store_true", help="on a server: freeze the leader until the other takes over")
parser.add_argument("--seed", type=int, default=random.randrange(2**32))
sys.exit(run_trial(play, parser.parse_args()))
