"""Numbered events, the writers and relays that move them, and the books of what has arrived."""

import contextlib
import json
import os
import re
import subprocess
import threading
import time
from pathlib import Path

import psycopg2
from servers import PATIENCE, Receiver, Session, eventually, run, sql

LANES = 2  # The aggregates are divided among so many writers.
PADDING = "x" * 230  # A payload then has about 250 bytes.
PAYLOAD = re.compile(rb'\{"n":(\d+),"padding":"%s"\}' % PADDING.encode())
COLUMNS = "event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, topic, event_payload"
UNFINISHED = "SELECT id FROM biz_outbox_event WHERE publish_status IN (0, 1, 3) AND deleted = 0 LIMIT 1"


def handles_sigterm(process):
    """A relay blocks the signal before it starts its first thread."""
    return len(list(Path(f"/proc/{process.pid}/task").iterdir())) > 1


def waybill(verb, url, *words, **how):
    return run(os.environ["WAYBILL_COMMAND"], verb, "--store", url, *words, **how)


class Events:
    """Event n belongs to aggregate n % `aggregates`, and follows all of them with a lower number."""

    def __init__(self, aggregates=6):
        self.aggregates = aggregates

    def insert(self, numbers):
        """The statement that writes a range of numbers. It may be repeated."""
        return (f"INSERT INTO biz_outbox_event ({COLUMNS}) SELECT 'E' || n, 'ORDER', n % {self.aggregates}, 'CHANGED', "
                f"""'shop', 'MQ', 'orders', ('{{"n":' || n || ',"padding":"{PADDING}"}}')::json """
                f"FROM generate_series({numbers.start}, {numbers.stop - 1}, {numbers.step}) n "
                "ON CONFLICT (event_no) DO NOTHING")

    def put(self, url, numbers, **how):
        lines = "".join(json.dumps({"event_no": f"E{n}", "aggregate_type": "ORDER", "event_type": "CHANGED",
                                    "aggregate_id": str(n % self.aggregates), "topic": "orders",
                                    "event_payload": {"n": n, "padding": PADDING}}, separators=(",", ":")) + "\n"
                        for n in numbers)
        return waybill("put", url, stdin=lines, **how)


class Books:
    """What one destination has got. Order is that of first arrivals."""

    def __init__(self, events):
        self.aggregates, self.seen, self.newest = events.aggregates, set(), {}
        self.repeated, self.out_of_order, self.unreadable = 0, [], []

    def add(self, payload):
        """A relay that is killed may leave half a line, so a payload need not begin at the start of its line."""
        found = PAYLOAD.search(payload)
        if not found or found.end() != len(payload):
            self.unreadable.append(payload)
            return
        number = int(found[1])
        if number in self.seen:
            self.repeated += 1
        elif number < self.newest.get(number % self.aggregates, -1):
            self.out_of_order.append(number)
        else:
            self.newest[number % self.aggregates] = number
        self.seen.add(number)

    def faults(self, numbers, ordered=True):
        expected = set(numbers)
        found = {"lost": sorted(expected - self.seen), "unknown": sorted(self.seen - expected),
                 "changed": self.unreadable, "out of order": self.out_of_order if ordered else []}
        return [f"{len(some)} {fault}, such as {some[0]}" for fault, some in found.items() if some]


class Writers:
    """Write the events below `allowed` in the background. A transaction that fails, or may have, is repeated."""

    def __init__(self, stack, url, events, batch=10, allowed=0):
        assert events.aggregates % LANES == 0, "an aggregate would have two writers"
        self.url, self.events, self.batch, self.allowed = url, events, batch, allowed
        self.next, self.errors, self.ended = list(range(LANES)), [], False
        for lane in range(LANES):
            threading.Thread(target=self.work, args=(lane,), daemon=True).start()
        stack.callback(setattr, self, "ended", True)

    def work(self, lane):
        while not self.ended:
            try:
                with contextlib.closing(Session(self.url)) as session:
                    while not self.ended:
                        self.write(lane, session)
            except psycopg2.Error as error:
                self.errors.append(error)
                time.sleep(0.05)

    def write(self, lane, session):
        if numbers := range(self.next[lane], self.allowed, LANES)[:self.batch]:
            session(self.events.insert(numbers))
            self.next[lane] = numbers[-1] + LANES
        else:
            time.sleep(0.005)

    def finish(self):
        eventually(lambda: min(self.next) >= self.allowed, "the writers")


class Relays:
    """All append to one file, which so has the order of their deliveries."""

    def __init__(self, stack, folder, events):
        self.folder, self.books, self.processes, self.rest = folder, Books(events), [], b""
        self.output = stack.enter_context((folder / "deliveries").open("ab"))
        self.reader = stack.enter_context((folder / "deliveries").open("rb"))
        self.log = stack.enter_context((folder / "relays.log").open("ab"))
        stack.callback(self.kill_all)

    def start(self, url, *flags, order="aggregate", to="stdout:?format=payload"):
        self.launch([os.environ["WAYBILL_COMMAND"], "relay", "--store", url, "--to", to, "--order", order, *flags])

    def launch(self, words):
        self.processes.append(subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=self.output, stderr=self.log))

    def kill(self, process):
        self.processes.remove(process)
        process.kill()
        process.wait()

    def kill_all(self):
        for process in self.processes[:]:
            self.kill(process)

    def stop(self):
        """Returns their exit statuses."""
        for process in self.processes:
            # The other relays may have delivered the rest while a restarted one was still being loaded.
            eventually(lambda one=process: one.poll() is not None or handles_sigterm(one), "a relay's start")
            process.terminate()
        statuses = [process.wait(PATIENCE) for process in self.processes]
        self.processes = []
        return statuses

    def logged(self):
        return (self.folder / "relays.log").read_text(errors="replace")

    def delivered(self):
        """The number of different events so far."""
        for process in self.processes:
            if process.poll() is not None:
                raise AssertionError(f"a relay has ended with status {process.returncode}:\n{self.logged()[-3000:]}")
        *lines, self.rest = (self.rest + self.reader.read()).split(b"\n")
        for line in lines:
            self.books.add(line)
        return len(self.books.seen)

    def wait_until(self, what, condition):
        """Fails at once if a relay ends, and shows their log if the time runs out."""
        eventually(lambda: self.delivered() >= 0 and condition(),
                   lambda: f"{what}. The relays' log ends with:\n{self.logged()[-3000:]}")

    def await_count(self, count):
        self.wait_until(f"{count} deliveries", lambda: len(self.books.seen) >= count)

    def await_settlement(self, url):
        self.wait_until("the last settlement", lambda: not sql(url, UNFINISHED))


class Webhook(Receiver):
    """The far end of a subscription."""

    def __init__(self, stack):
        super().__init__(lambda _: 204)
        self.flags = ("--allow-destination", self.url)
        stack.callback(self.close)

    def subscribe(self, url):
        waybill("subscriptions", url, "add", "hook", "--to", f"{self.url}/hook?timeout={PATIENCE}s",
                "--order", "aggregate", "--retry", "100ms", "--breaker", "100ms,500ms")

    def books(self, events):
        books = Books(events)
        for request in self.requests[:]:
            books.add(request.body)
        return books
