"""Applications that write events, and note in the ledger what became of each transaction."""

import fcntl
import itertools
import json
import random
import signal
import subprocess
import termios
import threading
import time
from collections import Counter

from tests.trials.soak.ledger import Event
from tests.trials.soak.processes import PATIENCE
from tests.trials.soak.stores import ERRORS

AGGREGATES = 4
MOST_UNDER_WAY = 30
SHORTEST_SCHEDULE = 5  # An event that is due sooner after its creation holds its aggregate.
# The ids of a service begin here. Each aggregate has a range of its own below that, the newest one the lowest.
FIRST_IDS = {"high": 9 * 10**18, "low": 2 * 10**17, "incident": 15 * 10**16}
AGGREGATE_RANGE = 10**12
ID_STEP = 2**22  # Snowflake ids of successive milliseconds are so far apart.
# What Waybill appends gets the ids that follow the highest one, so the producers leave those free.
FREE_IDS = 64
SNOWFLAKE_SEQUENCE = itertools.count(step=FREE_IDS)  # Its lowest bits tell the ids of one millisecond apart.


class Producer:
    """A service with aggregates of its own, so that the ids of each rise in the order of its commits.

    Thread-compatible: whoever writes holds `lock`.
    """

    def __init__(self, trial, store, name, style="plain"):
        self.trial, self.store, self.name, self.style = trial, store, name, style
        self.chance = random.Random(f"{trial.seed}/{store.name}/{name}")
        self.lock = threading.Lock()
        self.places = Counter()
        self.recent = []  # These events may not have arrived everywhere.

    def new_event(self, aggregate=None, delay=0):
        aggregate = self.chance.randrange(AGGREGATES) if aggregate is None else aggregate
        self.places[aggregate] += 1
        name, place, now = f"{self.store.name}-{self.name}{aggregate}", self.places[aggregate], time.monotonic()
        event = Event(f"{name}-{place}", self.store.name, name, place, self.chance.choice(["PAID", "SHIPPED"]),
                      begun=now, due=delay and now + delay, is_scheduled=delay > SHORTEST_SCHEDULE)
        if self.style == "snowflake":  # All services share one range, so their ids interleave.
            event.id = FIRST_IDS["low"] + int(now * 1000) * ID_STEP + next(SNOWFLAKE_SEQUENCE) % ID_STEP
        elif "own-ids" in self.store.case and self.style != "put":
            event.id = FIRST_IDS[self.name] - aggregate * AGGREGATE_RANGE + place * ID_STEP
            event.id += FREE_IDS * self.trial.stores.index(self.store)  # Two filters share the ids of one table.
            if self.name == "high" and self.store.database.dialect == "mysql" and not self.store.existing:
                event.id += 2**63  # Waybill's columns on MySQL are unsigned.
        if "max-bytes" in self.store.case and self.style == "put":
            event.size = 20_000
        if "binary" in self.store.case and self.chance.random() < 0.75:  # JSON has to stay JSON beside bytes.
            event.media_type = self.store.media_type
        self.trial.ledger.events[event.number] = event
        self.recent.append(event)
        return event

    def new_events(self, count=None):
        return [self.new_event() for _ in range(count or self.chance.randint(1, 3))]

    def new_aggregates(self, count, delay=0):
        """The first events of so many aggregates, which wait for nothing that was written before."""
        return [self.new_event(AGGREGATES + len(self.places), delay) for _ in range(count)]

    def successor(self, event):
        return self.new_event(int(event.aggregate.removeprefix(f"{self.store.name}-{self.name}")))

    def commit(self, events, meanwhile=None, roll_back=False, first=None):
        """Inserts the events in one transaction, which begins with `first` and stays open while `meanwhile` runs."""
        outcome = "rolled back"
        try:
            with self.store.transaction() as cursor:
                if first:
                    first(cursor)
                for event in events:
                    self.store.insert(cursor, event)
                if meanwhile:
                    meanwhile()
                if roll_back:
                    cursor.execute("ROLLBACK")
                else:
                    outcome = "in doubt"
                    mark(events, committing=time.monotonic())
            outcome = "rolled back" if roll_back else "committed"
        except ERRORS as error:
            self.trial.note(f"a transaction of {self.name} failed: {error}")
        mark(events, committed=time.monotonic(), outcome=outcome)
        return events

    def run(self, stop):
        while not stop.wait(self.chance.uniform(0.02, 0.2)):
            with self.lock:
                if not self.is_far_ahead():
                    self.write()

    def write(self):
        STYLES[self.style](self)

    def is_far_ahead(self):
        """On a slow machine a backlog would otherwise grow past any deadline. A buffer that drops bounds it itself."""
        ledger = self.trial.ledger
        self.recent = [] if ledger.may_drop else [
            event for event in self.recent
            if any(not ledger.arrivals_of(*delivery) for delivery in ledger.owed([event]))]
        return len(self.recent) >= MOST_UNDER_WAY

    def write_plain(self):
        self.commit(self.new_events())

    def write_long(self):
        """A transaction on SQLite keeps every other writer out, so there it is shorter, and one service writes none."""
        seconds = self.chance.uniform(0, 0.3 if self.store.is_file else 1.5) if self.name == "low" else 0
        self.commit(self.new_events(), meanwhile=lambda: time.sleep(seconds))

    def write_snowflake(self):
        """One service makes an id early in its transaction and inserts the row at the end, as an ORM does.

        Higher ids of the other service are delivered meanwhile, and the aggregate's next event follows at once. A
        transaction on SQLite would keep the other service out, so there the time passes before it.
        """
        if self.name != "low":
            return self.write_plain()
        event, = self.new_aggregates(1)
        seconds = self.chance.uniform(0.2, 0.5)
        time.sleep(seconds if self.store.is_file else 0)
        self.commit([event], first=lambda _: time.sleep(0 if self.store.is_file else seconds))
        self.commit([self.successor(event)])

    def write_rolled_back(self):
        self.commit(self.new_events(), lambda: time.sleep(0.02), roll_back=self.chance.random() < 0.4)

    def write_delayed(self):
        delays = [self.chance.choice([0, self.chance.uniform(0.2, 1.5)]) for _ in range(2)]
        if self.chance.random() < 0.15:
            delays[0] = SHORTEST_SCHEDULE + 0.5
        self.commit([self.new_event(delay=delay if self.trial.may_delay else 0) for delay in delays])

    def write_by_package(self):
        """Store.insert() calls the Python package in these cases."""
        self.chance.choice([self.write_delayed, self.write_rolled_back])()

    def victim(self):
        """Writes events. Half the time it returns one to be deleted, at any stage of its delivery."""
        event = self.commit(self.new_events())[0]
        if event.outcome != "committed" or self.chance.random() < 0.5:
            return None
        time.sleep(self.chance.choice([0, 0.01, 0.3]))
        return event

    def withdraw(self, cursor, event):
        """Deletes the event's row and notes its id. Returns False if the row was gone."""
        if (key := self.store.lock(cursor, event)) is None:
            return False
        self.store.delete(cursor, event)
        event.id, event.deleted = key, time.monotonic()
        return True

    def write_put_back(self):
        """Deletes a row, and mostly writes it again as it was, with the same key."""
        if not (event := self.victim()):
            return
        try:
            with self.store.transaction() as cursor:
                if not self.withdraw(cursor, event):
                    return
            if self.chance.random() < 0.8:
                time.sleep(self.chance.choice([0, 0.3]))
                with self.store.transaction() as cursor:
                    self.store.insert(cursor, event)
                    event.put_back = time.monotonic()
        except ERRORS:
            if event.deleted is not None:
                mark([event], outcome="in doubt", put_back=time.monotonic())

    def write_key_reused(self):
        """Deletes a row and gives its key to another event in the same transaction, so nobody sees the key free."""
        if not (event := self.victim()):
            return
        heir, = self.new_aggregates(1)

        def take_key(cursor):
            if self.withdraw(cursor, event):
                heir.id, heir.heir_of = event.id, event

        self.commit([heir], first=take_key)
        if heir.heir_of and heir.outcome != "committed":
            mark([event], outcome="in doubt", put_back=time.monotonic())

    def write_put(self, count=8):
        """Repeats `put` until it has an answer. A number that was purged or dropped would be written anew."""
        events = self.new_events(count)
        lines = "".join(json.dumps(self.line_of(event)) + "\n" for event in events)
        mark(events, committing=time.monotonic())
        if "kill" in self.store.case and self.trial.ledger.keeps_all and self.chance.random() < 0.5:
            self.put(lines, kill_after=self.chance.uniform(0, 0.05))
        answer = self.put(lines)
        while "disconnect" in self.store.case and self.trial.ledger.keeps_all and not answer.get("complete"):
            answer = self.put(lines)
        stored = answer.get("inserted", 0) + answer.get("duplicates", 0)
        mark(events[:stored], committed=time.monotonic(), outcome="committed")
        mark(events[stored:], committed=time.monotonic(), outcome="refused" if self.store.is_file else "in doubt")
        time.sleep(0.2)

    def stop_put_amid_a_stream(self):
        """The first event has to arrive while the input only rests. The signal comes once the others are read."""
        trial = self.trial
        first, *others, cut = self.new_events(self.chance.randint(5, 15))
        cut.outcome = "refused"
        words = [trial.options.waybill, "put", "--config", self.store.config, "--json"]
        with subprocess.Popen(words, cwd=trial.folder, env=trial.environment, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True) as put:
            def send(events, rest=""):
                mark(events, committing=time.monotonic(), outcome="in doubt")
                put.stdin.write("".join(json.dumps(self.line_of(event)) + "\n" for event in events) + rest)
                put.stdin.flush()

            try:
                send([first])
                if not trial.until(lambda: any(trial.ledger.arrivals.get((first.number, name))
                                               for name in trial.receivers), trial.patience()):
                    said = "" if put.poll() is None else f", and put has ended: {put.stderr.read().strip()}"
                    trial.complain("process", f"{first.number} did not arrive while the input of put rested{said}")
                    return
                send(others, json.dumps(self.line_of(cut))[:60])
                trial.until(lambda: not any(fcntl.ioctl(put.stdin, termios.FIONREAD, bytes(4))), PATIENCE, 0.001)
                trial.note("put gets SIGTERM")
                put.terminate()
                put.wait(PATIENCE)
            finally:
                put.kill()
            answer, errors = json.loads(put.stdout.read() or "{}"), put.stderr.read()
        mark([first, *others], committed=time.monotonic(), outcome="committed")
        if put.returncode != -signal.SIGTERM or answer.get("inserted") != 1 + len(others):
            trial.complain("process", f"put ended with {put.returncode} at SIGTERM, and said {answer} {errors.strip()}")

    def put(self, lines, kill_after=None):
        start = time.monotonic()
        try:
            done = self.trial.command(self.store, "put", "--batch", 3, input=lines, timeout=kill_after or PATIENCE)
        except subprocess.TimeoutExpired:
            return {}
        self.trial.allow_for_overload(start, self.trial.lease)  # Commands that only read don't wait for SQLite's lock.
        if done.returncode and "unbounded" in self.store.case and "disconnect" not in self.store.case:
            self.trial.complain("process", f"put ended with {done.returncode}: {done.stderr.strip()}")
        return json.loads(done.stdout or "{}")

    def line_of(self, event):
        return {"event_no": event.number, "aggregate_type": "ORDER", "aggregate_id": event.aggregate,
                "event_type": event.type, "event_payload": event.payload(), "max_retry_count": self.store.attempts,
                "create_time": self.store.now().isoformat()}


# These are the values of the factor "writes".
STYLES = {"plain": Producer.write_plain, "long": Producer.write_long, "rolled-back": Producer.write_rolled_back,
          "delayed": Producer.write_delayed, "put-back": Producer.write_put_back,
          "key-reused": Producer.write_key_reused, "put": Producer.write_put, "package": Producer.write_by_package,
          "snowflake": Producer.write_snowflake}


def mark(events, **fields):
    for event in events:
        vars(event).update(fields)
