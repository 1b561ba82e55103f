"""Judges a trial by what the relays wrote and what the database holds."""

import json
from collections import Counter, defaultdict
from dataclasses import dataclass
from datetime import datetime

from load import aggregate_of


@dataclass(frozen=True)
class Strike:
    """From when a server was hit until the cluster was whole again, in seconds since 1970.

    `leased` has the numbers of the events that were in progress at the end.
    """

    kind: str
    node: str
    begin: float
    end: float
    leased: frozenset = frozenset()

    def explains(self, number, moment, expiries, lease):
        """A lease that outlived the strike is taken back when a relay gets to it, which is late on a busy machine."""
        if self.begin <= moment <= self.end + 2 * lease:
            return True
        return number in self.leased and moment == min((one for one in expiries if one > self.end), default=None)


class Books:
    """`expiries`: {event number: [when a lease of it was taken back]}. `lease` in seconds."""

    def __init__(self, strikes, expiries, lease):
        self.strikes, self.expiries, self.lease = strikes, expiries, lease
        self.faults, self.by_relay, self.repetitions = defaultdict(list), Counter(), Counter()
        for number, times in expiries.items():
            for moment in times:
                if not any(strike.explains(number, moment, times, lease) for strike in strikes):
                    self.faults["charged an attempt while all was well"].append(number)

    def read(self, lines, events):
        claims, newest = {}, {}
        for line in lines:
            event = json.loads(line)
            number = int(event["event_no"][1:])
            aggregate = aggregate_of(number)
            if number >= events or (event["aggregate_id"], event["event_payload"]) != (str(aggregate), {"n": number}):
                self.faults["changed or unknown"].append(number)
            claim = (event["version"], event["locked_by"], event["last_publish_time"])
            self.by_relay[event["locked_by"]] += 1
            if number in claims:
                self.explain(number, *sorted([claims[number], claim]))
            elif number < newest.get(aggregate, -1):
                self.faults["out of order"].append(number)
            else:
                newest[aggregate] = number
            claims[number] = claim
        if lost := [number for number in range(events) if number not in claims]:
            self.faults["lost"] = lost

    def explain(self, number, earlier, later):
        """A repetition needs a new claim, after the lease of the earlier one ran out during a strike."""
        begin, end = (datetime.fromisoformat(claim[2]).timestamp() for claim in (earlier, later))
        expiry = next((moment for moment in self.expiries.get(number, []) if begin + self.lease <= moment <= end), None)
        if earlier[0] == later[0]:
            self.faults["delivered twice under one claim"].append(number)
            return
        causes = [strike for strike in self.strikes if expiry and strike.begin <= expiry and begin <= strike.end]
        if causes:
            own = [strike for strike in causes if strike.node == earlier[1]]
            self.repetitions[(own or causes)[0], earlier[1]] += 1
        else:
            self.faults["repeated without a reason"].append(number)

    def verdict(self):
        return [f"{len(numbers)} {fault}, such as E{numbers[0]}" for fault, numbers in self.faults.items()]
