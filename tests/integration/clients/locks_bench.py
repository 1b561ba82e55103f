"""Measures what the lock on the aggregate costs a package's `append`, in transactions of one event a second."""

import argparse
import contextlib
import itertools
import re
import statistics
import time

from tests.integration.clients.agent import LANGUAGES, Agent
from tests.integration.clients.stores import DIALECTS, empty_database, servers, waybill

RUNS = itertools.count()


def rate(agents: list[Agent], count: int, is_locked: bool) -> float:
    """Each writer is a process, and each of its transactions has a new aggregate."""
    start = time.perf_counter()
    for agent in agents:
        name = f"run{next(RUNS)}-"
        agent.send("time", what="append", prefix=name, aggregate_type=name, count=count, per_transaction=1,
                   **({} if is_locked else {"declines_lock": True}))
    for agent in agents:
        answer = agent.answer()
        assert "seconds" in answer, answer
    return count * len(agents) / (time.perf_counter() - start)


def compare(agents: list[Agent], seconds: float, rounds: int) -> str:
    """Returns the medians with and without the lock, and that of their ratios. The two take turns at going first."""
    count = 50
    for is_locked in (True, False, True):
        count = max(10, round(rate(agents, count, is_locked) * seconds / len(agents)))
    found = [{is_locked: rate(agents, count, is_locked) for is_locked in (number % 2 == 0, number % 2 == 1)}
             for number in range(rounds)]
    locked, declined = (statistics.median(one[is_locked] for one in found) for is_locked in (True, False))
    return f"{locked:9.0f} {declined:10.0f} {statistics.median(one[True] / one[False] for one in found):6.2f}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=LANGUAGES[1:])
    parser.add_argument("work")
    parser.add_argument("--only", default="", help="a regular expression for the database")
    parser.add_argument("--seconds", type=float, default=1, help="of one measurement")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    print(f"{'database':9} {'driver':18} {'writers':>7} {'locked/s':>9} {'declined/s':>10} {'ratio':>6}")
    with contextlib.ExitStack() as ends:
        agents = [ends.enter_context(Agent(options.language, options.work)) for _ in range(8)]
        for kind, server in servers().items():
            if not server or not re.search(options.only, kind):
                continue
            with empty_database(server) as url:
                waybill("init", url)
                driver = agents[0].do("drivers")[DIALECTS[kind]][0]
                for agent in agents:
                    agent.do("connect", driver=driver, url=url)
                for writers in (1, len(agents)):
                    figures = compare(agents[:writers], options.seconds, options.rounds)
                    print(f"{kind:9} {driver:18} {writers:7} {figures}", flush=True)


if __name__ == "__main__":
    main()
