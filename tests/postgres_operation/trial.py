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
import shutil
import signal
import sys
import time

from servers import QUICK, Server, Session, new_folder, sql, url_of_primary
from traffic import LANES, Events, Relays, Writers, waybill

MOST_AHEAD = 20_000  # The writers keep the backlog below this, so that each part of a trial both writes and delivers.
TOTALS = "SELECT count(*), count(*) FILTER (WHERE publish_status = 2) FROM biz_outbox_event"


def say(text):
    print(text, file=sys.stderr, flush=True)


class Load:
    """Writers and relays on one store."""

    def __init__(self, stack, folder, url, options, order):
        self.url, self.options, self.order, events = url, options, order, Events(options.aggregates)
        self.relays = Relays(stack, folder, events)
        for _ in range(options.relays):
            self.relays.start(url, "--batch", str(options.batch), "--lease", f"{options.lease}s", "--retry", "100ms",
                              *shlex.split(options.relay_flags), order=order)
        self.writers = Writers(stack, url, events, batch=100)

    def advance_to(self, count):
        """Waits for so many deliveries, however slow the machine is, as long as something moves."""
        ahead = min(MOST_AHEAD, self.options.events // 20)
        while (before := self.relays.delivered()) < count:
            self.writers.allowed = min(before + ahead, self.options.events)
            self.relays.await_count(before + 1)

    def close_books(self):
        """Returns the faults."""
        events = self.options.events
        self.advance_to(events)
        self.relays.await_settlement(self.url)
        faults = [f"a relay ended with status {status}" for status in self.relays.stop() if status != 0]
        self.relays.delivered()
        if (totals := sql(self.url, TOTALS)[0]) != (events, events):
            faults.append(f"the table has {totals[0]} events, of which {totals[1]} have succeeded")
        return faults + self.relays.books.faults(range(events), ordered=self.order != "none")


def failover(stack, folder, options):
    primary = Server(stack, folder / "primary", options.server_options).start()
    standby = Server(stack, folder / "standby", options.server_options).follow(primary)
    primary.require_standby()
    url, chance, begin = url_of_primary(primary, standby), random.Random(options.seed), time.monotonic()
    waybill("init", url)
    load = Load(stack, folder, url, options, "aggregate")
    failures = options.kills + 1
    for number in range(failures):
        load.advance_to(int(options.events * (number + 0.5 + chance.random()) / (failures + 1)))
        if number == failures // 2:
            what = "the primary is killed and its standby promoted"
            primary.kill()
            standby.promote()
        else:
            what, victim = "a relay is killed and started again", chance.choice(load.relays.processes)
            load.relays.kill(victim)
            load.relays.launch(victim.args)
        say(f"{number + 1}/{failures}: {what} after {len(load.relays.books.seen)} deliveries")
    faults, repeated = load.close_books(), load.relays.books.repeated
    # A kill concerns one relay and the promotion all. Each has at most two batches under way.
    if repeated > (most := 2 * options.batch * (options.kills + options.relays)):
        faults.append(f"{repeated} repetitions, where the failures explain {most}")
    print(f"{options.events} events in {time.monotonic() - begin:.0f} s with {options.relays} relays, {options.kills} "
          f"kills and a promotion, seed {options.seed}: {repeated} repetitions")
    return faults


def snapshot(_stack, folder, options):
    faults = []
    for order in ("none", "aggregate"):
        with contextlib.ExitStack() as stack:
            (folder / order).mkdir()
            faults += [f"--order {order}: {fault}" for fault in under_snapshot(stack, folder / order, options, order)]
    return faults


def under_snapshot(stack, folder, options, order):
    url = Server(stack, folder / "primary", options.server_options).start().url
    waybill("init", url)
    report = stack.enter_context(contextlib.closing(Session(url)))
    report("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM biz_outbox_event")
    load, rates = Load(stack, folder, url, options, order), []
    load.advance_to(1)  # The start of the relays would make the first tenth look slow.
    print(f"--order {order}, events a second in each tenth:", end="", flush=True)
    for tenth in range(1, 11):
        begin, before = time.monotonic(), len(load.relays.books.seen)
        load.advance_to(options.events * tenth // 10)
        rates.append((len(load.relays.books.seen) - before) / (time.monotonic() - begin))
        print(f" {rates[-1]:.0f}", end="", flush=True)
    print(f"; the last is {rates[-1] / rates[0]:.2f} of the first")
    faults = load.close_books()
    if report("SELECT count(*) FROM biz_outbox_event") != [(0,)]:
        faults.append("the snapshot was not held")
    if load.relays.books.repeated:
        faults.append(f"{load.relays.books.repeated} repetitions")
    return faults + ["the last tenth is less than half as fast as the first"] * (rates[-1] < rates[0] / 2)


def parse():
    parser = argparse.ArgumentParser("tools/postgres-trial", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("mode", choices=["failover", "snapshot"])
    add("--events", type=int, default=1_000_000, help="(%(default)s)")
    add("--aggregates", type=int, default=1000, help=f"a multiple of {LANES}, the number of writers (%(default)s)")
    add("--relays", type=int, default=3, help="(%(default)s)")
    add("--kills", type=int, default=10, help="failover: SIGKILL of a relay (%(default)s)")
    add("--batch", type=int, default=100, help="of the relays (%(default)s)")
    add("--lease", type=int, help="of the relays, in seconds (failover: 5, snapshot: 30)")
    add("--relay-flags", default="", metavar="FLAGS", help="such as --relay-flags=--overlap")
    add("--no-fsync", dest="server_options", action="store_const", const=QUICK, default=(),
        help="the servers do not wait for their disk")
    add("--seed", type=int, default=random.randrange(1 << 32), help="of the moments and victims of the failures")
    options = parser.parse_args()
    options.lease = options.lease or (5 if options.mode == "failover" else 30)
    if options.events < 1000 or min(options.aggregates, options.relays, options.batch, options.kills + 1) < 1:
        parser.error("it takes at least 1000 events, an aggregate, a relay and a batch of one")
    if options.aggregates % LANES:
        parser.error(f"--aggregates must be a multiple of {LANES}")
    return options


def main():
    options = parse()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # the servers are in sessions of their own
    folder = new_folder()
    say(f"data and logs are in {folder}, and stay there if the trial fails")
    with contextlib.ExitStack() as stack:
        faults = {"failover": failover, "snapshot": snapshot}[options.mode](stack, folder, options)
    print("; ".join(faults) or "none lost, changed or out of order")
    if not faults:
        shutil.rmtree(folder)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
