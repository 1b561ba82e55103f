"""Writes and relays events on private PostgreSQL servers, then closes the books.

failover: relays with --order aggregate are killed in turn. Halfway, the primary is killed and its synchronous standby
promoted. Fails if an event is lost, changed or out of order, or if more are repeated than the failures explain.

snapshot: a transaction holds one snapshot throughout, so that VACUUM can remove nothing. Prints the rate of each tenth
of the events, without order and with it. Fails also if the last tenth is less than half as fast as the first.
"""

import argparse
import contextlib
import random
import shlex
import sys
import time

from tests.support.testkit import (NO_SYNC_OPTIONS, Events, Relays, Server, Session, Writer, run_trial, say, sql,
                                   url_of_primary, waybill)

MOST_AHEAD = 20_000  # The writers keep the backlog below this, so that each part of a trial both writes and delivers.
TOTALS = "SELECT count(*), count(*) FILTER (WHERE publish_status = 2) FROM biz_outbox_event"


def new_server(stack, folder, options):
    return Server.of(stack, "postgres", *options.server_options, folder=folder)


class Load:
    """Writers and relays on one store."""

    def __init__(self, stack, folder, url, options, order):
        self.url, self.options, self.order, events = url, options, order, Events(options.aggregates)
        self.relays = Relays(stack, folder, events.parse_payload)
        for _ in range(options.relays):
            self.relays.start(url, "--batch", str(options.batch), "--lease", f"{options.lease}s", "--retry", "100ms",
                              *shlex.split(options.relay_flags), order=order)
        self.writer = Writer.inserting(stack, url, events, batch=100)

    def advance_to(self, count):
        """Waits for so many deliveries, however slow the machine is, as long as something moves."""
        ahead = min(MOST_AHEAD, self.options.events // 20)
        while (before := self.relays.delivered()) < count:
            self.writer.allowed = min(before + ahead, self.options.events)
            self.relays.await_count(before + 1)

    def close_books(self, most_repeated):
        """Returns the faults."""
        events = self.options.events
        self.advance_to(events)
        self.relays.await_settlement(self.url)
        faults = [f"a relay ended with status {status}" for status in self.relays.stop() if status != 0]
        if (totals := sql(self.url, TOTALS)[0]) != (events, events):
            faults.append(f"the table has {totals[0]} events, of which {totals[1]} have succeeded")
        return faults + self.relays.judge.verdict(range(events), ordered=self.order != "none",
                                                  most_repeated=most_repeated)


def failover(stack, folder, options):
    primary = new_server(stack, folder / "primary", options).start()
    standby = new_server(stack, folder / "standby", options).follow(primary)
    primary.require_standby()
    url, chance, begin = url_of_primary(primary, standby), random.Random(options.seed), time.monotonic()
    waybill("init", url)
    load = Load(stack, folder, url, options, "aggregate")
    load.relays.await_start(url, options.relays)
    failures = options.kills + 1
    for number in range(failures):
        load.advance_to(int(options.events * (number + 0.5 + chance.random()) / (failures + 1)))
        if number == failures // 2:
            what = "the primary is killed and its standby promoted"
            primary.kill()
            standby.promote()
        else:
            what = "a relay is killed and started again"
            load.relays.restart(chance.choice(load.relays.processes))
        say(f"{number + 1}/{failures}: {what} after {len(load.relays.judge.seen)} deliveries")
    # A kill concerns one relay and the promotion all. Each has at most two batches under way.
    faults = load.close_books(most_repeated=2 * options.batch * (options.kills + options.relays))
    print(f"{options.events} events in {time.monotonic() - begin:.0f} s with {options.relays} relays, {options.kills} "
          f"kills and a promotion, seed {options.seed}: {load.relays.judge.repeated} repetitions")
    return faults


def snapshot(_stack, folder, options):
    faults = []
    for order in ("none", "aggregate"):
        with contextlib.ExitStack() as stack:
            (folder / order).mkdir()
            faults += [f"--order {order}: {fault}" for fault in under_snapshot(stack, folder / order, options, order)]
    return faults


def under_snapshot(stack, folder, options, order):
    url = new_server(stack, folder / "primary", options).start().url
    waybill("init", url)
    report = stack.enter_context(Session(url))
    report("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM biz_outbox_event")
    load, rates = Load(stack, folder, url, options, order), []
    load.advance_to(1)  # The start of the relays would make the first tenth look slow.
    print(f"--order {order}, events a second in each tenth:", end="", flush=True)
    for tenth in range(1, 11):
        begin, before = time.monotonic(), len(load.relays.judge.seen)
        load.advance_to(options.events * tenth // 10)
        rates.append((len(load.relays.judge.seen) - before) / (time.monotonic() - begin))
        print(f" {rates[-1]:.0f}", end="", flush=True)
    print(f"; the last is {rates[-1] / rates[0]:.2f} of the first")
    faults = load.close_books(most_repeated=0)
    if report("SELECT count(*) FROM biz_outbox_event") != [(0,)]:
        faults.append("the snapshot was not held")
    return faults + ["the last tenth is less than half as fast as the first"] * (rates[-1] < rates[0] / 2)


def parse():
    parser = argparse.ArgumentParser("tools/dev/trial postgres", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("mode", choices=["failover", "snapshot"])
    add("--events", type=int, default=1_000_000, help="(%(default)s)")
    add("--aggregates", type=int, default=1000, help="a multiple of 2, the number of writers (%(default)s)")
    add("--relays", type=int, default=3, help="(%(default)s)")
    add("--kills", type=int, default=10, help="failover: SIGKILL of a relay (%(default)s)")
    add("--batch", type=int, default=100, help="of the relays (%(default)s)")
    add("--lease", type=int, help="of the relays, in seconds (failover: 5, snapshot: 30)")
    add("--relay-flags", default="", metavar="FLAGS", help="such as --relay-flags=--overlap")
    add("--no-fsync", dest="server_options", action="store_const", const=NO_SYNC_OPTIONS["postgres"], default=(),
        help="the servers do not wait for their disk")
    add("--seed", type=int, default=random.randrange(1 << 32), help="of the moments and victims of the failures")
    options = parser.parse_args()
    options.lease = options.lease or (5 if options.mode == "failover" else 30)
    if options.events < 1000 or min(options.aggregates, options.relays, options.batch, options.kills + 1) < 1:
        parser.error("it takes at least 1000 events, an aggregate, a relay and a batch of one")
    if options.aggregates % 2:
        parser.error("--aggregates must be a multiple of 2")
    return options


def play(stack, folder, options):
    return {"failover": failover, "snapshot": snapshot}[options.mode](stack, folder, options)


if __name__ == "__main__":
    sys.exit(run_trial(play, parse()))
