"""A store on a small machine, the destinations of its relay, and what the kernel says about a process."""

import contextlib
import json
import os
import re
import signal
import sqlite3
import subprocess
import time
from pathlib import Path

from tests.integration.interop.world import WAYBILL, World, event
from tests.support.testkit import PATIENCE, Receiver, eventually

DEFAULTS = "sqlite:device.db"
PROFILE = DEFAULTS + "?profile=device"
MB = 1_000_000
LARGEST_PROGRAM = 2.83 * MB  # The budget of the device program for amd64.


def memory(process, field):
    """Bytes; 0 once it has ended."""
    found = re.search(field + r":\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
    return int(found[1]) * 1024 if found else 0


def sleeps(process):
    """How often its threads have gone to sleep so far."""
    return sum(int(re.search(r"\nvoluntary_ctxt_switches:\s*(\d+)", status.read_text())[1])
               for status in Path(f"/proc/{process.pid}/task").glob("*/status"))


def wake_ups(processes, seconds):
    """Of each, a second."""
    begun, before = time.monotonic(), [sleeps(process) for process in processes]
    time.sleep(seconds)
    return [(sleeps(one) - count) / (time.monotonic() - begun) for one, count in zip(processes, before, strict=True)]


class Rig(World, contextlib.AbstractContextManager):
    def __init__(self, store=PROFILE, data_limit_kb="unlimited"):
        self.store, self.data_limit_kb, self.receiver, self.last = store, data_limit_kb, None, 0
        super().__init__()

    def __exit__(self, *_):
        self.close()
        if self.receiver:
            self.receiver.close()

    def waybill(self, verb, *words, **more):
        return super().waybill(verb, *words, store=self.store, **more)

    def limited(self, verb, *words, **more):
        return self.start("sh", "-c", f'ulimit -d {self.data_limit_kb} && exec "$@"', "sh",
                          WAYBILL, verb, "--store", self.store, "--quiet", *words, **more)

    def fill(self, count, size):
        """By SQL, which is many times as quick as reading them."""
        payload = json.dumps("x" * (size - 2))
        with contextlib.closing(sqlite3.connect(self.folder / "device.db", timeout=PATIENCE)) as database, database:
            database.execute("PRAGMA wal_autocheckpoint = 0")
            database.executemany(
                "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,"
                " publish_channel, event_payload) VALUES (?, 'SENSOR', '7', 'MEASURED', 'rig', 'MQ', ?)",
                ((f"E{self.last + n + 1}", payload) for n in range(count)))
        self.last += count

    def fill_by_put(self, count, size):
        """Returns the peak memory of `put`."""
        line = json.dumps(event(0, event_no="E%d", event_payload={"v": "x" * (size - 8)}), separators=",:") + "\n"
        with open(self.folder / "in.ndjson", "w") as lines:
            lines.writelines(line % (self.last + number + 1) for number in range(count))
        self.last += count
        put, peak = self.limited("put", "in.ndjson"), 0
        while put.poll() is None:
            peak = max(peak, memory(put, "VmHWM"))
            time.sleep(0.02)
        assert put.returncode == 0
        return peak

    def address(self, kind):
        return f"{kind}+ipc://{self.folder}/events"

    def relay(self, kind, options=""):
        if kind == "http":
            self.receiver = Receiver(lambda _: 204)
            url = self.receiver.url + "/"
        else:
            url = {"stdout": "stdout:",
                   "zmq+pub": f"{self.address(kind)}?replay={self.folder}/replay",
                   "zmq+ack": f"{self.address(kind)}?required=reader"}[kind]
        return self.limited("relay", "--to", url + options, stdout=subprocess.DEVNULL)

    def subscribe(self, kind, count, name="reader"):
        words = ("--name", name) if kind == "zmq+ack" else ("--from", "start")
        with open(self.folder / name, "wb") as out:
            return self.start(WAYBILL, "subscribe", self.address(kind), "--count", count, "--quiet", *words, stdout=out)

    def received(self, name="reader"):
        with open(self.folder / name, encoding="utf-8") as lines:
            return [json.loads(line) for line in lines]

    def stall(self, subscriber, name="reader"):
        """Once it has had an event, so that it is connected."""
        eventually(lambda: os.path.getsize(self.folder / name))
        subscriber.send_signal(signal.SIGSTOP)

    def await_delivery(self, relay):
        def is_done():
            assert relay.poll() is None, "the relay has ended"
            return self.waybill("list", "--status", "pending,in_progress,failed", "--limit", "1", "--json").stdout == ""
        eventually(is_done, seconds=3 * PATIENCE + self.last / 1000)

    def deliver(self, kind):
        """All that was put. Returns the peak memory of the relay."""
        subscriber = self.subscribe(kind, self.last) if kind.startswith("zmq") else None
        relay = self.relay(kind)
        self.await_delivery(relay)
        assert subscriber is None or subscriber.wait(timeout=3 * PATIENCE) == 0
        return memory(relay, "VmHWM")


def idle_relays(stack, kinds):
    """One for each kind of destination; each has delivered an event and has no subscriber now."""
    relays = []
    for kind in kinds:
        rig = stack.enter_context(Rig())
        rig.fill(1, 256)
        rig.deliver(kind)
        relays.append(rig.running[-1])
    return relays
