"""The rules that each destination's deliveries are judged by."""

import math
from collections import Counter
from collections.abc import Hashable
from typing import NamedTuple


class Claim(NamedTuple):
    """A relay took an event at `time`, in seconds since 1970, and so gave its row this version."""

    version: int
    relay: str
    time: float


class Delivery(NamedTuple):
    event: Hashable  # This names the event. Of a delivery that is not readable, it is whatever shows it best.
    aggregate: Hashable = None
    place: int = 0  # Places rise in the order in which the events of an aggregate were written.
    is_intact: bool = True
    is_readable: bool = True
    claim: Claim | None = None


class Judge:
    """Is given what one destination has got, in the order of arrival. Thread-confined."""

    def __init__(self, deliveries=()):
        self.seen, self.changed = set(), []
        self.overtaken = {}  # Each of these events first arrived behind that later one of its aggregate.
        self.repetitions = []  # Each has the event, its claim at the arrival before, and its claim now.
        self.by_relay = Counter()
        self._newest, self._last, self._claims, self._left_stale = {}, {}, {}, []
        for delivery in deliveries:
            self.add(delivery)

    def add(self, delivery):
        event = delivery.event
        if not (delivery.is_intact and delivery.is_readable):
            self.changed.append(event)
        if not delivery.is_readable:
            return
        if event in self.seen:
            self.repetitions.append((event, self._claims.get(event), delivery.claim))
        elif delivery.place < (newest := self._newest.get(delivery.aggregate, delivery)).place:
            self.overtaken[event] = newest.event
        else:
            if self._last.get(delivery.aggregate, event) != newest.event:
                self._left_stale.append(self._last[delivery.aggregate])
            self._newest[delivery.aggregate] = delivery
        self._last[delivery.aggregate] = event
        self.seen.add(event)
        if delivery.claim:
            self._claims[event] = delivery.claim
            self.by_relay[delivery.claim.relay] += 1

    @property
    def repeated(self):
        return len(self.repetitions)

    def stale(self):
        """Old events that came again without the newer ones of their aggregate behind them, as from a second relay."""
        return self._left_stale + [event for key, event in self._last.items() if event != self._newest[key].event]

    def lost(self, written):
        return [event for event in written if event not in self.seen]

    def invented(self, written):
        return sorted(self.seen.difference(written))

    def faults(self, written, *, ordered=True, most_repeated=math.inf):
        """The events that break a rule, by the name of the fault. `written` is a collection of all that must arrive."""
        found = {"lost": self.lost(written), "invented": self.invented(written), "changed": self.changed,
                 "out of order": list(self.overtaken) if ordered else []}
        if self.repeated > most_repeated:
            found[f"repeated where {most_repeated} may be"] = [event for event, *_ in self.repetitions]
        return {fault: events for fault, events in found.items() if events}

    def verdict(self, written, **rules):
        """The faults in words. The list is empty if all is well."""
        return describe(self.faults(written, **rules))


def describe(faults):
    return [f"{len(events)} {fault}, such as {events[0]}" for fault, events in faults.items() if events]
