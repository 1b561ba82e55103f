"""Measures a package's single appends and lists beside bare INSERTs in the same driver. It needs an idle machine."""

import argparse
import re
import statistics

from tests.integration.clients.agent import LANGUAGES, Agent
from tests.integration.clients.stores import DIALECTS, empty_database, servers, waybill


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


def list_rates(agent, name, rounds):
    """Returns the same for lists of 100. Many short turns expose both sides to the same load of the machine."""
    warming = 30 if agent.language == "java" else 5
    for number in range(-warming, rounds):
        order = ("append_all", "insert_all") if number % 2 else ("insert_all", "append_all")
        found = {what: 300 / agent.do("time", what=what, prefix=f"{name}-list-{number}-{what}-", count=300,
                                      per_transaction=100)["seconds"] for what in order}
        if number >= 0:
            yield found["append_all"], found["insert_all"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=LANGUAGES[1:])
    parser.add_argument("work")
    parser.add_argument("--only", default="", help="a regular expression for 'DATABASE DRIVER'")
    parser.add_argument("--seconds", type=float, default=0.15, help="of one measurement")
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--lists", action="store_true", help="measure only lists")
    parser.add_argument("--list-rounds", type=int, default=30)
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
                    measured = {str(size): rates(agent, index, size, options.seconds, options.rounds)
                                for size in (() if options.lists else (1, 100))}
                    measured["a list of 100"] = list_rates(agent, index, options.list_rounds)
                    for size, rounds in measured.items():
                        pairs = list(rounds)
                        append, insert = map(statistics.median, zip(*pairs, strict=True))
                        ratio = statistics.median(ours / bare for ours, bare in pairs)
                        print(f"{kind:9} {driver:22} {size:>15} {append:9.0f} {insert:9.0f} {ratio:6.2f}", flush=True)


if __name__ == "__main__":
    main()
