"""What the first relay and the first store of a long run use, and whether it stays flat.

Flat is what needs, by the median, at most a tenth and an allowance more in the last quarter of its time than in the
second one. The first quarter is there to grow up in.
"""

import os
from collections import defaultdict
from statistics import median

MIB = 2**20
# The open files of a relay come and go with its connections, and rows pile up during an incident.
ALLOWANCES = {"memory": 6 * MIB, "files": 16, "threads": 2, "rows": 1000, "file": 8 * MIB, "WAL": 8 * MIB}


def quarter(values, number):
    """The median of the first, second, third or fourth quarter."""
    return median(values[len(values) * (number - 1) // 4:len(values) * number // 4] or values)


class Gauges:
    def __init__(self):
        self.values = defaultdict(list)

    def add(self, uses):
        for what, value in uses.items():
            self.values[what].append(value)

    def text_of(self, what):
        values, (unit, size) = self.values[what], (" MiB", MIB) if ALLOWANCES[what] >= MIB else ("", 1)
        return f"{what} {quarter(values, 2) / size:.4g} to {quarter(values, 4) / size:.4g}{unit}"

    def growth(self):
        return [f"more and more is needed: {self.text_of(what)}" for what, values in self.values.items()
                if quarter(values, 4) > quarter(values, 2) * 1.1 + ALLOWANCES[what]]

    def __str__(self):
        return ", ".join(map(self.text_of, self.values))


def use_of(process):
    """What a process uses, by its id; nothing when it has just ended."""
    try:
        with open(f"/proc/{process}/status", encoding="utf-8") as file:
            status = dict(line.split(":", 1) for line in file)
        return {"memory": int(status["VmRSS"].split()[0]) * 1024, "files": len(os.listdir(f"/proc/{process}/fd")),
                "threads": int(status["Threads"])}
    except (OSError, KeyError):
        return {}
