#!/usr/bin/env python3
"""zmq_interop_test.py WAYBILL: the subscriber of docs/reference/zeromq-protocol.md loses no event."""

import json
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from contextlib import closing
from pathlib import Path

from tests import ROOT
from tests.project.readme.blocks import read_blocks
from tests.support.testkit import PATIENCE, eventually

WAYBILL = str(Path(sys.argv[1]).resolve())
PYTHON = "/usr/bin/python3"  # pyzmq is Debian's (python3-zmq), which no other Python finds
PAGE = ROOT / "docs/reference/zeromq-protocol.md"
[SUBSCRIBER] = [block.text for block in read_blocks(PAGE) if block.file == "subscriber.py"]

# The page's program with a user's handler, which writes to the database. Files with an event's number steer it.
APPLICATION = """
import os, sys, time
import subscriber

def handle(db, topic, attributes, payload):
    number = attributes["id"]
    db.execute("INSERT INTO work VALUES (?, ?, ?)", (number, topic, payload))
    if os.path.exists(f"hold-{number}"):
        open(f"holding-{number}", "w").close()
        while os.path.exists(f"hold-{number}"):
            time.sleep(0.01)

subscriber.handle = handle
subscriber.Subscriber(*sys.argv[1:]).run()
"""


class PythonSubscriber(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="waybill-interop.")))
        (self.folder / "subscriber.py").write_text(SUBSCRIBER, encoding="utf-8")
        self.state = self.enterContext(closing(sqlite3.connect(self.folder / "state.db", timeout=PATIENCE)))
        self.state.executescript("PRAGMA journal_mode = WAL; CREATE TABLE work (number, topic, payload)")
        self.errors = self.folder / "errors"
        self.count = 0
        self.waybill("init", "--store", "sqlite:a.db", "--quiet")

    def waybill(self, *words: str, text: str = "") -> str:
        return subprocess.run([WAYBILL, *words], cwd=self.folder, input=text, stdout=subprocess.PIPE, text=True,
                              check=True).stdout

    def start(self, *words: str, log: Path) -> subprocess.Popen[bytes]:
        with log.open("a", encoding="utf-8") as stream:
            process = subprocess.Popen(words, cwd=self.folder, stderr=stream)
        self.addCleanup(self.kill, process)
        return process

    @staticmethod
    def kill(process: subprocess.Popen[bytes]) -> None:
        process.kill()
        process.wait()

    def relay(self, options: str = "") -> subprocess.Popen[bytes]:
        url = f"zmq+pub+ipc://{self.folder}/pub?replay={self.folder}/replay&heartbeat=100ms&hwm=50{options}"
        return self.start(WAYBILL, "relay", "--store", "sqlite:a.db", "--to", url, "--lease", "3s",
                          log=self.folder / "relay.log")

    def subscriber(self, *key_files: str) -> subprocess.Popen[bytes]:
        return self.start(PYTHON, "-B", "-c", APPLICATION, "state.db", f"ipc://{self.folder}/pub",
                          f"ipc://{self.folder}/replay", *key_files, log=self.errors)

    def put(self, more: int) -> None:
        lines = "".join(
            json.dumps({"event_no": f"E{n}", "aggregate_type": "ORDER", "aggregate_id": str(n % 7),
                        "event_type": "ORDER_PAID", "topic": f"order.{n % 3}", "event_payload": n}) + "\n"
            for n in range(self.count + 1, self.count + more + 1))
        self.waybill("put", "--store", "sqlite:a.db", "--quiet", text=lines)
        self.count += more

    def publish(self, more: int) -> None:
        self.put(more)

        def is_done() -> bool:
            statuses = json.loads(self.waybill("stats", "--store", "sqlite:a.db", "--json"))["by_status"]
            return not (statuses["pending"] or statuses["in_progress"] or statuses["failed"])

        eventually(is_done, "the relay to publish everything")

    def hold_at(self, number: int) -> None:
        (self.folder / f"hold-E{number}").touch()

    def await_hold(self, number: int) -> None:
        eventually((self.folder / f"holding-E{number}").exists, f"the handler of E{number}")

    def release(self, number: int) -> None:
        (self.folder / f"hold-E{number}").unlink()

    def work(self) -> list[tuple[str, str, bytes]]:
        return self.state.execute("SELECT * FROM work ORDER BY rowid").fetchall()

    def check_all_arrive(self, in_order: bool = True) -> None:
        eventually(lambda: len(self.work()) >= self.count,
                   lambda: f"{self.count} events, not {len(self.work())}: {self.errors.read_text(encoding='utf-8')}")
        work = self.work() if in_order else sorted(self.work(), key=lambda row: int(row[2]))
        self.assertTrue(work == [(f"E{n}", f"order.{n % 3}", b"%d" % n) for n in range(1, self.count + 1)],
                        "an event is missing, changed, repeated or out of order")

    def test_it_gets_old_events_live_ones_and_those_that_were_dropped(self) -> None:
        self.relay()
        self.publish(300)
        subscriber = self.subscriber()
        self.check_all_arrive()
        self.put(10)
        self.check_all_arrive()
        subscriber.send_signal(signal.SIGSTOP)  # The relay keeps 50 messages for it, and drops the others.
        self.publish(3000)
        subscriber.send_signal(signal.SIGCONT)  # Only a heartbeat can tell it of the last ones.
        self.check_all_arrive()

    def test_a_kill_in_the_handler_neither_loses_nor_repeats_its_work(self) -> None:
        self.relay()
        subscriber = self.subscriber()
        self.put(10)
        self.check_all_arrive()
        for number in (11, 400):  # The first one comes live, the second in a replay.
            self.hold_at(number)
            self.publish(300)
            self.await_hold(number)
            self.kill(subscriber)
            self.release(number)
            subscriber = self.subscriber()
        self.check_all_arrive()

    def test_it_resumes_from_its_place_after_both_were_away(self) -> None:
        relay, subscriber = self.relay(), self.subscriber()
        self.publish(100)
        self.check_all_arrive()
        self.kill(subscriber)
        self.state.executescript("DELETE FROM handled")  # Only the saved place can now prevent repetitions.
        self.publish(100)
        self.kill(relay)
        self.relay()  # The new epoch has no event, so its heartbeats have no position.
        self.subscriber()
        self.check_all_arrive()

    def test_the_relay_may_die_in_a_replay_and_amid_publishing(self) -> None:
        relay = self.relay()
        self.publish(1500)
        self.hold_at(5)
        self.subscriber()
        self.await_hold(5)
        self.publish(10)  # These wait in the live stream, and must not move the place past the rest of the replay.
        self.kill(relay)
        self.release(5)
        relay = self.relay()
        self.check_all_arrive()
        self.hold_at(1511)
        self.put(3000)
        self.await_hold(1511)
        self.kill(relay)
        self.relay()
        self.release(1511)
        self.check_all_arrive(in_order=False)

    def test_an_event_that_is_published_again_is_handled_once(self) -> None:
        self.relay()
        self.subscriber()
        self.publish(10)
        self.check_all_arrive()
        with closing(sqlite3.connect(self.folder / "a.db", timeout=PATIENCE)) as store:
            store.executescript("UPDATE biz_outbox_event SET publish_status = 0")
        self.publish(1)
        self.check_all_arrive()

    def test_it_tells_of_events_that_were_purged_while_it_was_away(self) -> None:
        self.relay()
        subscriber = self.subscriber()
        self.publish(5)
        self.check_all_arrive()
        self.kill(subscriber)
        self.publish(5)
        self.waybill("purge", "--store", "sqlite:a.db", "--older-than", "0s")
        self.publish(1)
        self.subscriber()
        eventually(lambda: len(self.work()) == 6, "the event after the purge")
        self.assertIn("were archived or purged", self.errors.read_text(encoding="utf-8"))

    def test_the_key_files_open_both_sockets_for_a_listed_key_only(self) -> None:
        for name in ("relay", "listed", "unlisted"):
            (self.folder / f"{name}.pub").write_text(self.waybill("keygen", "--out", f"{name}.key"), encoding="utf-8")
        self.relay("&curve_key_file=relay.key&clients_file=listed.pub")
        self.publish(10)
        unlisted = self.subscriber("unlisted.key", "relay.pub")
        eventually(lambda: "refused" in (self.folder / "relay.log").read_text(encoding="utf-8"), "the refusal")
        self.kill(unlisted)
        self.assertEqual(self.work(), [])
        self.subscriber("listed.key", "relay.pub")
        self.check_all_arrive()


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
