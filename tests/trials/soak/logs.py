"""Events that reach a store from a database's log: a service with an outbox table of its own, and the reader."""

import math
import time
from contextlib import contextmanager, suppress

from tests.trials.soak.processes import PATIENCE
from tests.trials.soak.producers import Producer, mark
from tests.trials.soak.sources import Reader
from tests.trials.soak.stores import ERRORS, ON_SERVERS, Store

# These values of the factor "source" are logs. Each has its kind of server, and the options that give it a log.
LOGS = {"postgres-log": ("postgres", ["--wal-level=logical", "--max-replication-slots=100", "--max-wal-senders=100"]),
        "mariadb-log": ("mariadb", ["--log-bin=binlog", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=0"])}


class LogWriter(Producer):
    """A service that commits to another database. Its events are owed from then on, and committed when seen stored.

    Thread-compatible: whoever writes or looks holds `lock`.
    """

    def __init__(self, trial, store):
        super().__init__(trial, store, "source", "put")
        log, = trial.case & LOGS.keys()
        database = ON_SERVERS[LOGS[log][0]](trial.servers[log])
        trial.stack.callback(database.close)
        case = {"no-status", "utc", "no-source"} | trial.case & {"binary"}
        self.outbox = Store(f"{store.name}-log", case, trial.folder, database)
        self.outbox.attempts = store.attempts
        self.outbox.create_existing_table()
        self.logged = trial.ledger.published[store.name]
        self.seen = []  # At these times the first events of `logged` were known to be stored.
        self.caught_up = []  # At these times all that was logged was known to be stored.

    def section(self, in_flight, parent):
        return f'url = "{self.outbox.database.url}?in_flight={in_flight}"\n{self.outbox.mapping(f"{parent}.table")}'

    def write(self):
        if self.is_followed() and self.chance.random() < 0.3:  # The row with the lower id is committed last.
            self.log(self.new_aggregates(1), meanwhile=self.publish)
        else:
            self.log(self.new_events(), roll_back=self.chance.random() < 0.25)
        time.sleep(0.1)
        self.look()

    def publish(self, count=None):
        self.log(self.new_events(count))

    def log(self, events, meanwhile=None, roll_back=False):
        self.outbox.clock_offset = self.store.clock_offset
        with self.outbox.transaction() as cursor:
            for event in events:
                self.outbox.insert(cursor, event)
            if meanwhile:
                meanwhile()
            for event in events:
                if self.is_followed() and self.chance.random() < 0.5:
                    self.outbox.delete(cursor, event)
            if roll_back:
                cursor.execute("ROLLBACK")
            else:
                mark(events, committing=time.monotonic())
        mark(events, outcome="rolled back" if roll_back else "committed")
        self.logged += [] if roll_back else events

    def is_followed(self):
        """A new source begins with the table, which has neither deleted rows nor the order of commits.

        That is over once a row is stored that was written after the first ones were stored.
        """
        return bool(self.seen) and self.logged[len(self.seen) - 1].begun > self.seen[0]

    def look(self):
        """Returns whether all is stored. A later event vouches for those before it, which may be purged already."""
        ledger, numbers, unseen = self.trial.ledger, set(), self.logged[len(self.seen):]
        with suppress(*ERRORS):
            numbers = set(self.store.numbers())
        while unseen and unseen[-1].number not in numbers and not any(
                ledger.arrivals_of(unseen[-1], destination) for destination in ledger.destinations):
            unseen.pop()
        now = time.monotonic()
        mark(unseen, committed=now)
        self.seen += [now] * len(unseen)
        if len(self.seen) < len(self.logged):
            return False
        self.caught_up.append(now)
        return True

    def allow_rereading(self):
        """The position is saved about once a second, but only between batches.

        A full store can keep the reader within one batch for any time, as other writers may take all room that
        becomes free. So a row is safe only a while after the reader has had nothing left to store.
        """
        now = time.monotonic()
        saved = max((at for at in self.caught_up if at < now - self.trial.patience()), default=-math.inf)
        for event in self.logged[sum(seen <= saved for seen in self.seen):]:
            event.offered_again += 1
            if not self.trial.ledger.keeps_all and event.committed < math.inf:
                event.committed = now  # An event that is stored anew is not older than a subscription.


class LogReader(Reader):
    """One `waybill consume` that follows a log for each store."""

    has_run = False

    def allow_rereading(self):
        for writer in self.publishers:
            writer.allow_rereading()

    @contextmanager
    def subscribing(self):
        """Waits only for the threads, since a reader whose store is full does not say that it consumes."""
        self.old_threads = self.threads()
        yield
        if not self.trial.until(self.is_up, PATIENCE):
            self.complain(f"has not started within {PATIENCE} s")
        if self.has_run and "reject" in self.trial.case:  # A stop amid a batch leaves the position before all of it.
            self.allow_rereading()
        self.has_run = True

    def crash(self):
        """Kills it when it has just stored rows and has hardly saved their position, and starts it again."""
        self.trial.until(lambda: all(writer.is_followed() for writer in self.publishers), self.trial.patience())
        writer = self.trial.chance.choice(self.publishers)
        with writer.lock:
            writer.publish(3)
            self.trial.until(writer.look, 1, 0.02)
            self.kill()
            self.trial.note("the reader is killed")
            writer.publish(3)
        self.allow_rereading()
        self.start()

    @contextmanager
    def commits_in_doubt(self):
        """Breaks the connections to the logs as well."""
        yield
        for writer in self.publishers:
            with writer.lock:
                writer.outbox.database.disconnect_all()
        self.allow_rereading()

    def has_caught_up(self):
        """A log waits for no acknowledgement."""
        return True
