"""The application of a trial: it writes numbered events in the background, whatever happens to its database."""

import contextlib
import itertools
import threading
import time

from .connections import Session, errors_of
from .waiting import PATIENCE, eventually


class SqlLane:
    """Writes by `transaction(session, numbers)`, which must do no harm when it is repeated. It keeps its sessions."""

    def __init__(self, transaction, batch):
        self.transaction, self.batch, self._sessions = transaction, batch, {}

    def write(self, url, numbers):
        """Returns the error, or None after the commit."""
        try:
            if url not in self._sessions:
                self._sessions[url] = Session(url)
            self.transaction(self._sessions[url], numbers)
        except errors_of(url) as error:
            if session := self._sessions.pop(url, None):
                session.close()
            return error
        return None

    def close(self):
        for session in self._sessions.values():
            session.close()


class PutLane:
    """Writes by `waybill put`."""

    def __init__(self, events, batch):
        self.events, self.batch = events, batch

    def write(self, url, numbers):
        """Returns the error, or None after the commit."""
        done = self.events.put(url, numbers, status=None)
        if done.returncode not in (0, 1):
            raise AssertionError(f"put: exit status {done.returncode}\n{done.stderr}")
        return done.stderr if done.returncode else None

    def close(self):
        pass


class Writer:
    """Writes the events from `first` on that are below `allowed`, which a trial raises as it goes on.

    Each lane is a thread. Of k lanes, lane i has the numbers n with n % k == i, so no aggregate may be in two of them.
    A lane sends each batch to the next of the URLs. A batch that fails, or may have, is noted in `errors` and repeated.
    """

    def __init__(self, stack, urls, lanes, allowed=0, first=0):
        assert first % len(lanes) == 0, "a lane would have another's numbers"
        self.allowed, self.errors = max(allowed, first), []
        self._next, self._has_ended, self._failure = list(range(first, first + len(lanes))), False, None
        for index, lane in enumerate(lanes):
            thread = threading.Thread(target=self._work, args=(index, lane, urls[index:] + urls[:index]), daemon=True)
            thread.start()
            stack.callback(thread.join, PATIENCE)
        stack.callback(setattr, self, "_has_ended", True)

    @classmethod
    def inserting(cls, stack, url, events, batch=10, allowed=0):
        """Two lanes that insert into waybill's own table."""
        assert events.aggregates % 2 == 0, "an aggregate would be in both lanes"
        dialect = "mysql" if url.startswith("mysql") else "postgres"

        def insert(session, numbers):
            session(events.insert(numbers, dialect))

        return cls(stack, [url], [SqlLane(insert, batch), SqlLane(insert, batch)], allowed)

    def written(self):
        """The number of events that are known to be committed. Raises what has ended a lane."""
        if self._failure:
            raise self._failure
        return sum(number // len(self._next) for number in self._next)

    def finish(self):
        eventually(lambda: self.written() >= self.allowed, "the writer")

    def _work(self, index, lane, urls):
        step, turns = len(self._next), itertools.cycle(urls)
        try:
            with contextlib.closing(lane):
                while not self._has_ended:
                    if not (numbers := range(self._next[index], self.allowed, step)[:lane.batch]):
                        time.sleep(0.01)
                    elif (error := lane.write(next(turns), numbers)) is None:
                        self._next[index] = numbers[-1] + step
                    else:
                        self.errors.append(error)
                        time.sleep(0.05)
        except Exception as failure:
            self._failure = failure
            raise
