#!/usr/bin/env python3
"""order.py GROUP...: prints these groups in the order in which .ci/run takes them, each with the reason.

The order depends on nothing but the paths that commits have changed. So neither time nor a commit that concerns no
group moves a failing group out of a run.
"""

import subprocess
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
RECENT_COMMITS = 50


def rows_of(name: str) -> list[list[str]]:
    return [line.split() for line in (ROOT / name).read_text().splitlines() if line and not line.startswith("#")]


def read_mapping() -> dict[str, list[str]]:
    """Returns the groups for each beginning of a path."""
    mapping = {f"tests/{folder}/": [group] for folder, group, *_ in rows_of("tests/subjects.txt") if folder != "fuzz"}
    return mapping | {start: [one for one in groups if one != "-"] for start, *groups in rows_of(".ci/paths.txt")}


def start_of(path: str, mapping: dict[str, list[str]]) -> str:
    """Returns the longest beginning in the mapping that fits, or nothing."""
    return max(filter(path.startswith, mapping), key=len, default="")


def changes(mapping: dict[str, list[str]]) -> Iterator[list[str]]:
    """Yields, for each commit that concerns a group, the beginnings of its paths that do. The newest comes first."""
    log = subprocess.run(["git", "-c", "core.quotePath=false", "log", "--topo-order", "--no-merges", "--no-renames",
                          "--name-only", "--format=%x00"], cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True)
    for commit in log.stdout.split("\0"):
        starts = [start_of(path, mapping) for path in commit.splitlines() if path]
        if starts := [start for start in starts if mapping.get(start)]:
            yield starts


def order(groups: list[str]) -> list[tuple[str, str]]:
    mapping = read_mapping()
    commits = list(changes(mapping))
    # A commit's weight falls with its age, and its paths share it, so that one sweeping rename does not decide alone.
    # A path gives its first group all of its share, the second a half, and so on.
    weights: defaultdict[str, defaultdict[str, float]] = defaultdict(lambda: defaultdict(float))
    for age, starts in enumerate(commits[:RECENT_COMMITS]):
        for start, count in Counter(starts).items():
            for rank, group in enumerate(mapping[start], 1):
                weights[group][start] += (RECENT_COMMITS - age) * count / len(starts) / rank

    def reason(group: str) -> str:
        starts = sorted(weights[group], key=lambda start: -weights[group][start])
        return "changes to " + ", ".join(starts[:3]) + ", ..." * (len(starts) > 3)

    matched = sorted((group for group in groups if group in weights), key=lambda group: -sum(weights[group].values()))
    rest = [group for group in groups if group not in weights]
    turn = len(commits) % len(rest) if rest else 0
    return [(group, reason(group)) for group in matched] + [
        (group, "no recent change; in turn") for group in rest[turn:] + rest[:turn]]


if __name__ == "__main__":
    for name, why in order(sys.argv[1:]):
        print(f"{name:10}  {why}")
