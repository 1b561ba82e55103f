"""A stricter rule for repetitions: each must come from a lease that ran out while a server was failing."""

from collections import Counter, defaultdict
from dataclasses import dataclass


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


class LeaseAudit:
    """Finds the cause of each counted attempt, and of each repetition that a judge has seen with its claims.

    `expiries` has for each event's number the times at which a lease of it was taken back. `lease` is in seconds.
    Afterwards `faults` is like a judge's, and `explained` counts the other repetitions by their strike and relay.
    """

    def __init__(self, judge, strikes, expiries, lease):
        self.strikes, self.expiries, self.lease = strikes, expiries, lease
        self.faults, self.explained = defaultdict(list), Counter()
        for number, times in expiries.items():
            for moment in times:
                if not any(strike.explains(number, moment, times, lease) for strike in strikes):
                    self.faults["charged an attempt while all was well"].append(number)
        for number, *claims in judge.repetitions:
            self._explain(number, *sorted(claims))

    def _explain(self, number, earlier, later):
        """A repetition needs a new claim, after the lease of the earlier one ran out during a strike."""
        if earlier.version == later.version:
            self.faults["delivered twice under one claim"].append(number)
            return
        expiry = next((moment for moment in self.expiries.get(number, [])
                       if earlier.time + self.lease <= moment <= later.time), None)
        causes = [strike for strike in self.strikes if expiry and strike.begin <= expiry and earlier.time <= strike.end]
        if causes:
            own = [strike for strike in causes if strike.node == earlier.relay]
            self.explained[(own or causes)[0], earlier.relay] += 1
        else:
            self.faults["repeated without a reason"].append(number)
