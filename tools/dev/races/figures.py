"""The figures of a run, and the results of a race as a table and as JSON."""

import json
import math
import statistics
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field

from .system import Failure

PEER = "debezium"
CPU_EVENTS = 100_000
RESOLUTION = 0.001  # of the broker's times, in seconds

Figures = dict[str, float]

# The name of each figure, with its title and its format. The ratios are not kept, but computed from the rounds.
ROWS = {
    "settled": ("events a second, settled", ",.0f"),
    "second_half": ("events a second, second half", ",.0f"),
    "rate_ratio": ("settled, to Debezium's second half", ".2f"),
    "relay_cpu": ("CPU s for 100,000 events: relay", ".2f"),
    "cpu_ratio": ("the same, to Debezium's", ".2f"),
    "database_cpu": ("CPU s for 100,000 events: database", ".2f"),
    "broker_cpu": ("CPU s for 100,000 events: broker", ".2f"),
    "peak_mib": ("the relay's peak memory, MiB", ".0f"),
    "p50_ms": ("commit to broker, p50, ms", ".1f"),
    "p99_ms": ("commit to broker, p99, ms", ".1f"),
    "idle_statements": ("statements a second when idle", ".1f"),
    "repeats": ("repeated events, all rounds", ",.0f"),
}
# Each ratio's figure of the contender, and that of the peer.
RATIOS = {"rate_ratio": ("settled", "second_half"), "cpu_ratio": ("relay_cpu", "relay_cpu")}


def rates(arrivals: Sequence[float], settled: float | None) -> Figures:
    """From the times at which a backlog's events arrived, and at which the relay had written its last row, if any."""
    times = sorted(arrivals)
    middle = times[(len(times) - 1) // 2]
    end = times[-1] if settled is None else max(times[-1], settled)
    return {"settled": len(times) / max(RESOLUTION, end - times[0]),
            "second_half": len(times) // 2 / max(RESOLUTION, times[-1] - middle)}


def latencies(commits: Sequence[float], arrivals: Sequence[float]) -> Figures:
    """Percentiles by nearest rank. An event may be at the broker before its writer has heard of the commit."""
    waits = sorted(max(0.0, arrival - commit) * 1000 for commit, arrival in zip(commits, arrivals, strict=True))
    return {f"p{percent}_ms": waits[math.ceil(len(waits) * percent / 100) - 1] for percent in (50, 99)}


@dataclass
class Results:
    events: int
    setting: str  # versions and machine
    # By database and contender, the figures of each round. Those of a round that has failed are empty.
    rounds: dict[str, dict[str, list[Figures]]] = field(default_factory=dict)

    def to_json(self) -> str:
        return json.dumps(asdict(self), indent=1) + "\n"

    @staticmethod
    def from_json(text: str) -> "Results":
        try:
            # Files of earlier versions have another name for this figure.
            results = Results(**json.loads(text.replace('"sustained":', '"settled":')))
            results.tables()
        except (ValueError, TypeError, AttributeError, KeyError) as error:
            raise Failure(f"these are not the results of a race: {error}") from None
        return results

    def summary(self, database: str, contender: str, name: str) -> float | None:
        """The median of the rounds that have the figure. Of a ratio, that is the median of each round's ratio."""
        own = self.rounds[database][contender]
        if name in RATIOS:
            ours, theirs = RATIOS[name]
            pairs = zip(own, self.rounds[database].get(PEER, []), strict=False)
            values = [mine[ours] / peer[theirs] for mine, peer in pairs if mine and peer.get(theirs)]
        else:
            values = [figures[name] for figures in own if name in figures]
        if not values:
            return None
        return sum(values) if name == "repeats" else statistics.median(values)

    def tables(self) -> str:
        return "\n\n".join([f"{self.events:,} events; {self.setting}", *map(self._table, self.rounds)])

    def _table(self, database: str) -> str:
        """In Markdown, with a column for each contender."""
        contenders = self.rounds[database]
        lines = [[database, *contenders]]
        for name, (title, form) in ROWS.items():
            values = [self.summary(database, contender, name) for contender in contenders]
            if any(value is not None for value in values):
                lines.append([title, *("" if value is None else format(value, form) for value in values)])
        lines.append(["rounds that passed", *(f"{sum(map(bool, own))} of {len(own)}" for own in contenders.values())])
        first, *widths = (max(map(len, column)) for column in zip(*lines, strict=True))
        lines.insert(1, ["-" * first, *(":".rjust(width, "-") for width in widths)])
        return "\n".join(f"| {' | '.join([title.ljust(first), *map(str.rjust, cells, widths)])} |"
                         for title, *cells in lines)
