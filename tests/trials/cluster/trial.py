"""Writes and relays events on every node of a cluster while its servers fail, then closes the books.

galera: three MariaDB nodes are killed, cut off and restarted in turn. mysql9: a primary and its replica change places,
then the primary is killed and the replica promoted.

Fails if an event is lost, changed or out of order, or is repeated or charged an attempt for another reason than a lease
that ran out during a failure.
"""

import argparse
import contextlib
import random
import shlex
import sys
import time
from collections import defaultdict
from datetime import UTC
from functools import partial

from tests.trials.cluster.clusters import Galera, Replicated, store_of, wait_until
from tests.support.testkit import (Events, LeaseAudit, PutLane, Relays, SqlLane, Strike, Writer, describe, run_trial,
                                   say, waybill)

LANES = 3
UNFINISHED = "SELECT id FROM biz_outbox_event WHERE publish_status IN (0, 1, 3) LIMIT 1"
LEASED = "SELECT event_no FROM biz_outbox_event WHERE publish_status = 1"
TOTALS = ("SELECT COUNT(*), SUM(publish_status = 2), SUM(retry_count), BIT_XOR(CRC32(CONCAT(id, event_no, version))) "
          "FROM biz_outbox_event")
ATTEMPTS = ("SELECT event_no, outcome, attempt_time FROM waybill_attempt "
            "JOIN biz_outbox_event ON biz_outbox_event.id = event_id")


class EventsInRuns(Events):
    """Four events of a lane in a row share an aggregate, so that batches end within aggregates."""

    def aggregate_of(self, number):
        return number % LANES + LANES * (number // (4 * LANES) % (self.aggregates // LANES))


EVENTS = EventsInRuns(aggregates=1000 * LANES, payload='{"n":%d}')


class WriteOnceAudit(LeaseAudit):
    """A write-once relay leaves a row as it is while it delivers the event, so a repetition has the same version."""

    def _explain(self, number, earlier, later):
        if earlier.version != later.version:
            return super()._explain(number, earlier, later)
        first, second = sorted((earlier, later), key=lambda claim: claim.time)
        causes = [strike for strike in self.strikes
                  if strike.begin - self.lease <= first.time <= strike.end and strike.begin <= second.time]
        if not causes or first.time == second.time:
            return self.faults["repeated without a reason"].append(number)
        own = [strike for strike in causes if strike.node == first.relay]
        self.explained[(own or causes)[0], first.relay] += 1


def start_writer(stack, nodes):
    """One lane uses `waybill put`, and the others plain SQL as docs/reference/mysql.md says."""
    def insert(session, numbers):
        session.each("/*M! SET wsrep_sync_wait = 7 */", "BEGIN", EVENTS.insert(numbers, "mysql"), "COMMIT")

    lanes = [PutLane(EVENTS, batch=502), *(SqlLane(insert, batch=102) for _ in range(LANES - 1))]
    return Writer(stack, [store_of(node) for node in nodes], lanes)


def start_relays(stack, folder, nodes, *flags):
    """One for each node, named after it."""
    relays = Relays(stack, folder, EVENTS.parse_event)
    for node in nodes:
        relays.start(store_of(node), "--owner", node.name, *flags, to="stdout:?format=event",
                     log=f"relay-{node.name}.log")
    return relays


class Trial:
    """The events come in equal parts: one in peace, one with each failure, and a last one that shows all is well."""

    def __init__(self, cluster, folder, options):
        self.cluster, self.folder, self.options = cluster, folder, options
        self.random = random.Random(options.seed)
        self.strikes, self.conflicts = [], None

    def plan(self):
        """(kind, node or None for the primary, action)."""
        cluster, options = self.cluster, self.options
        if isinstance(cluster, Replicated):
            return [*[("switchover", None, partial(self.depose, cluster.switch_over))] * options.switchovers,
                    ("failover", None, partial(self.depose, cluster.fail_over))]
        kinds = [("kill", self.kill)] * options.kills + [("partition", self.partition)] * options.partitions
        self.random.shuffle(kinds)
        return [*[(kind, self.random.choice(cluster.nodes), action) for kind, action in kinds],
                *[("restart", node, cluster.restart) for node in cluster.nodes * options.rolling_restarts]]

    def kill(self, node):
        with self.cluster.killed(node):
            if self.random.random() < 0.5:  # else its relay may be back in time to settle
                self.await_takeover(node, self.cluster.others(node)[0])

    def partition(self, node):
        with self.cluster.cut_off(node):
            self.await_takeover(node, self.cluster.others(node)[0])

    def depose(self, change, node):
        change()
        self.await_takeover(node, self.cluster.primary)

    @staticmethod
    def await_takeover(node, other):
        """The node's relay then comes back with leases that it has lost."""
        held = f"SELECT id FROM biz_outbox_event WHERE publish_status = 1 AND locked_by = '{node.name}' LIMIT 1"
        wait_until("its leases to be taken back", lambda: not other.sql("/*M! SET wsrep_sync_wait = 1 */", held))

    def await_deliveries(self, count):
        """However slow the machine is, as long as something moves."""
        while (before := (self.relays.delivered(), self.writer.written()))[0] < count:
            wait_until("a further delivery",
                       lambda before=before: (self.relays.delivered(), self.writer.written()) != before)
            time.sleep(0.02)

    def drain(self):
        self.await_deliveries(self.writer.allowed)
        wait_until("the writer", lambda: self.writer.written() == self.writer.allowed)
        wait_until("the last settlement", lambda: self.relays.delivered() and not any(self.cluster.ask(UNFINISHED)))

    def play(self):
        plan = self.plan()
        part = self.options.events // (len(plan) + 2)
        self.writer.allowed = part
        self.drain()
        if isinstance(self.cluster, Galera):
            self.conflicts = self.cluster.conflicts()
        for kind, node, action in plan:
            self.await_deliveries(self.writer.allowed - part // 2)
            self.writer.allowed += part
            self.await_deliveries(self.relays.delivered() + self.random.randint(1, part // 4 + 1))
            node, begin = node or self.cluster.primary, time.time()
            delivered = self.relays.delivered()
            action(node)
            answers = wait_until("an answer of each node", lambda: self.cluster.ask(LEASED))
            leased = frozenset(int(event_no[1:]) for rows in answers for event_no, in rows)
            self.strikes.append(Strike(kind, node.name, begin, time.time(), leased))
            say(f"{len(self.strikes)}/{len(plan)}: {kind} of {node.name} after {delivered} deliveries, "
                f"over in {time.time() - begin:.1f} s")
        self.writer.allowed = self.options.events
        self.drain()

    def run(self):
        """The faults."""
        cluster, options, begin = self.cluster, self.options, time.monotonic()
        waybill("init", store_of(cluster.for_writer[0]))
        wait_until("the tables", lambda: all(node.sql("SELECT COUNT(*) FROM waybill_schema") == cluster.ask(
            "SELECT COUNT(*) FROM waybill_schema")[0] for node in cluster.nodes))
        flags = ["--lease", f"{options.lease}s", "--poll", "200ms", *shlex.split(options.relay_flags)]
        with contextlib.ExitStack() as stack:
            self.relays = start_relays(stack, self.folder, cluster.for_relays, *flags)
            self.writer = start_writer(stack, cluster.for_writer)
            self.play()
            statuses = self.relays.stop()
        faults = self.close_books(time.monotonic() - begin)
        return faults + [f"a relay ended with status {status}" for status in statuses if status != 0]

    def close_books(self, seconds):
        events, totals, attempts = self.options.events, self.cluster.ask(TOTALS), self.cluster.ask(ATTEMPTS)[0]
        expiries = defaultdict(list)
        for event_no, outcome, moment in attempts:
            if outcome == "expire":
                expiries[int(event_no[1:])].append(moment.replace(tzinfo=UTC).timestamp())
        judge = self.relays.judge
        audit = WriteOnceAudit(judge, self.strikes, expiries, self.options.lease)
        faults = judge.verdict(range(events)) + describe(audit.faults)
        expired = sum(map(len, expiries.values()))
        if any(rows != totals[0] for rows in totals):
            faults.append(f"the nodes differ: {totals}")
        if totals[0][0][:3] != (events, events, expired):
            faults.append(f"rows, succeeded and attempts are {totals[0][0][:3]}, not {(events, events, expired)}")
        print(f"{events} events in {seconds:.0f} s, seed {self.options.seed}; "
              f"{len(self.writer.errors)} batches were written again")
        print("deliveries: " + ", ".join(f"{count} by {name}" for name, count in sorted(judge.by_relay.items())))
        if self.conflicts is not None:
            print(f"partitions by {self.cluster.network.name}; {self.conflicts} conflicts before the first failure")
        print(f"{expired} leases ran out, {sum(audit.explained.values())} repetitions:")
        for (strike, relay), count in audit.explained.items():
            print(f"  {count} that the relay of {relay} could not settle during failure "
                  f"{self.strikes.index(strike) + 1}, the {strike.kind} of {strike.node}")
        return faults


def parse(arguments=None):
    parser = argparse.ArgumentParser("tools/dev/trial cluster", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("kind", choices=["galera", "mysql9"])
    parser.add_argument("--events", type=int, default=1_000_000, help="(%(default)s)")
    parser.add_argument("--kills", type=int, default=30, help="galera: SIGKILL of a node (%(default)s)")
    parser.add_argument("--partitions", type=int, default=10, help="galera: a node is cut off (%(default)s)")
    parser.add_argument("--rolling-restarts", type=int, default=1, help="galera: of all three nodes (%(default)s)")
    parser.add_argument("--switchovers", type=int, default=4, help="mysql9: before the failover (%(default)s)")
    parser.add_argument("--lease", type=int, default=8, help="of the relays, in seconds (%(default)s)")
    parser.add_argument("--relay-flags", default="", metavar="FLAGS", help="such as --relay-flags='--batch 500'")
    parser.add_argument("--no-namespaces", action="store_true", help="partition by gmcast.isolate, as without root")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="of the order of the failures")
    options = parser.parse_args(arguments)
    if options.events < 10 * (options.kills + options.partitions + 3 * options.rolling_restarts + options.switchovers):
        parser.error("too few events for so many failures")
    return options


def play(stack, folder, options):
    cluster = (Galera(stack, folder, not options.no_namespaces) if options.kind == "galera"
               else Replicated(stack, folder))
    return Trial(cluster, folder, options).run()


if __name__ == "__main__":
    sys.exit(run_trial(play, parse(), "none lost, changed or out of order; each repetition is explained"))
