"""Measures a package's `append` beside a bare INSERT in the same driver. It needs an idle machine."""

import argparse
import re
import statistics

from agent import LANGUAGES, Agent
from stores import DIALECTS, empty_database, servers, waybill


def rates(agent, name, per_transaction, seconds, rounds):
    """Returns the events a second of `append` and of `insert` for each round. They take turns at going first."""
    def rate(what, prefix, count):
        answer = agent.do("time", what=what, prefix=f"{name}-{per_transaction}-{prefix}-{what}-", count=count,
                          per_transaction=per_transaction)
        return count / answer["seconds"]

    count = 200
    for warming in range(3):
        slower = min(rate(what, f"w{warming}", count) for what in ("append", "insert"))
        count = max(1, round(slower * seconds / 100)) * 100
    for number in range(rounds):
        order = ("append", "insert") if number % 2 else ("insert", "append")
        found = {what: rate(what, number, count) for what in order}
        yield found["append"], found["insert"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=LANGUAGES[1:])
    parser.add_argument("work")
    parser.add_argument("--only", default="", help="a regular expression for 'DATABASE DRIVER'")
    parser.add_argument("--seconds", type=float, default=0.15, help="of one measurement")
    parser.add_argument("--rounds", type=int, default=6)
    options = parser.parse_args()
    print(f"{'database':9} {'driver':22} {'per transaction':>15} {'append/s':>9} {'INSERT/s':>9} {'ratio':>6}")
    with Agent(options.language, options.work, WAYBILL_BENCH="1") as agent:
        offered = agent.do("drivers")
        for kind, server in servers().items():
            with empty_database(server) as url:
                waybill("init", url)
                for index, driver in enumerate(offered[DIALECTS[kind]]):
                    if not re.search(options.only, f"{kind} {driver}"):
                        continue
                    agent.do("connect", driver=driver, url=url)
                    for size in (1, 100):
                        pairs = list(rates(agent, index, size, options.seconds, options.rounds))
                        append, insert = map(statistics.median, zip(*pairs, strict=True))
                        ratio = statistics.median(ours / bare for ours, bare in pairs)
                        print(f"{kind:9} {driver:22} {size:15} {append:9.0f} {insert:9.0f} {ratio:6.2f}", flush=True)


if __name__ == "__main__":
    main()
