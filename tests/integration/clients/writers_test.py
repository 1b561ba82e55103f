"""writers_test.py LANGUAGE WORK: transactions of different aggregates never wait for each other or fail, beside an open
import and a relay that purges. Those of one aggregate arrive in the order of their commits.

WAYBILL_TEST_SEED repeats the choices of a run."""

import contextlib
import itertools
import json
import os
import random
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.integration.clients.agent import Agent
from tests.integration.clients.stores import DIALECTS, PATIENCE, empty_database, eventually, run_sql, servers, waybill
from tests.integration.clients.turns import event

SEED = int(os.environ.get("WAYBILL_TEST_SEED") or random.randrange(2**31))
WRITERS, IMPORTED, STEPS, SHARED_ROUNDS = 8, 10_000, 400, 12
LATER = 2541499200000
NUMBERS = (f"n{number:06}" for number in itertools.count())  # They rise, so all writers insert into one gap.
SNAPSHOT_ISOLATION = "SET innodb_snapshot_isolation = {}"


def begin_with_snapshot(agent):
    agent.do("begin")
    agent.do("sql", sql="SELECT COUNT(*) FROM orders")


class Writer:
    """Takes one step at a time in transactions on aggregates of its own, and knows what it has committed."""

    def __init__(self, agent, name, chance):
        self.agent, self.name, self.chance = agent, name, chance
        self.is_open, self.aggregates = False, 1
        self.sent, self.timers = [], []  # The committed events that are due, and those that wait.
        self.new, self.kept_timers = [], []  # The open transaction's events, and the timers as it leaves them.

    def step(self):
        if not self.is_open:
            begin_with_snapshot(self.agent)
            self.is_open, self.new, self.kept_timers = True, [], list(self.timers)
            return
        steps = [self.append, self.append_list, self.reschedule_or_append, self.cancel_unknown, self.end, self.end]
        self.chance.choice(steps + ([self.repeat, self.cancel] if self.kept_timers else []))()

    def expect(self, wanted, op, **members):
        answer = self.agent.do(op, **members)["result"]
        answer = [one["result"] for one in answer] if op == "append_all" else answer
        assert answer == wanted, f"writer {self.name}, {op} {members}: {answer}, but expected {wanted}"

    def event(self, **members):
        self.aggregates += self.chance.random() < 0.4
        return event(f"{self.name}.{self.chance.randrange(self.aggregates)}", event_no=next(NUMBERS), **members)

    def append(self):
        self.new.append(self.event())
        self.expect("inserted", "append", event=self.new[-1])

    def append_list(self):
        events, repeats = [self.event(), self.event()], self.kept_timers[-1:]
        self.expect(["inserted"] * 2 + ["duplicate"] * len(repeats), "append_all", events=events + repeats)
        self.new += events

    def repeat(self):
        self.expect("duplicate", "append", event=self.chance.choice(self.kept_timers))

    def reschedule_or_append(self):
        timer = self.event(not_before_ms=LATER)
        self.expect("unknown", "reschedule", event_no=timer["event_no"], not_before_ms=LATER)
        self.expect("inserted", "append", event=timer)
        self.kept_timers.append(timer)

    def cancel(self):
        self.expect("done", "cancel", event_no=self.kept_timers.pop(0)["event_no"])

    def cancel_unknown(self):
        self.expect("unknown", "cancel", event_no=next(NUMBERS))

    def end(self):
        commits = self.chance.random() < 0.7
        self.agent.do("commit" if commits else "rollback")
        self.is_open = False
        if commits:
            self.sent, self.timers = self.sent + self.new, self.kept_timers


def write_apart(writers, chance):
    """One thread takes all steps, so a writer that waited for another's transaction could only time out."""
    for _ in range(STEPS):
        chance.choice(writers).step()
    for writer in writers:
        if writer.is_open:
            writer.end()


def write_together(agents):
    """Returns the events of two shared aggregates in the order of their commits."""
    committed = [event(f"shared.{name}") for name in "ab"]
    for first in committed:
        assert agents[0].append_alone(first)["result"] == "inserted"

    def write(place):
        agent, chance = agents[place], random.Random(SEED + place)
        for _ in range(SHARED_ROUNDS):
            begin_with_snapshot(agent)
            new = event(f"shared.{chance.choice('ab')}")
            agent.do("append", event=new)
            commits = chance.random() < 0.7
            if commits:
                committed.append(new)  # The aggregate is locked, so this is the order of the commits.
            agent.do("commit" if commits else "rollback")

    with ThreadPoolExecutor(len(agents)) as threads:
        list(threads.map(write, range(len(agents))))
    return committed


@contextlib.contextmanager
def purging_relay(url):
    """Yields a function that returns the numbers that have arrived."""
    waybill("rules", url, "purge-after=1s")
    command = [os.environ["WAYBILL_COMMAND"], "relay", "--store", url, "--to", "stdout:", "--upkeep-every", "1s"]
    with tempfile.NamedTemporaryFile() as file, subprocess.Popen([*command, "--quiet"], stdout=file) as relay:
        try:
            yield lambda: [json.loads(line)["id"] for line in Path(file.name).read_text().split("\n")[:-1]]
        finally:
            relay.terminate()


def purged(url):
    return json.loads(waybill("stats", url, "--json"))["purged"]


def check_arrivals(arrived, committed):
    eventually(lambda: len(arrived()) >= len(committed), "all committed events arrive")
    aggregate_of = {one["event_no"]: one["aggregate_id"] for one in committed}
    assert sorted(arrived(), key=aggregate_of.__getitem__) == sorted(aggregate_of, key=aggregate_of.__getitem__)


def trial(agents, kind, url, setting):
    chance, importer = random.Random(SEED), agents[WRITERS]
    waybill("init", url)
    run_sql(url, "CREATE TABLE orders (id INT PRIMARY KEY)")
    timeout = "SET lock_timeout = '{}s'" if kind == "postgres" else "SET innodb_lock_wait_timeout = {}"
    for agent in agents:
        agent.do("connect", driver=agent.do("drivers")[DIALECTS[kind]][0], url=url)
        agent.do("begin")
        for sql in filter(None, (timeout.format(PATIENCE), setting)):
            agent.do("sql", sql=sql)
        agent.do("commit")
    writers = [Writer(agent, str(place), chance) for place, agent in enumerate(agents[:WRITERS])]
    with purging_relay(url) as arrived:
        write_apart(writers, chance)
        importer.do("begin")
        importer.do("append_all", events=[event(f"import.{place}") for place in range(IMPORTED)])
        eventually(lambda: purged(url) > 0, "the relay purges")
        write_apart(writers, chance)
        shared = write_together(agents[:WRITERS])
        check_arrivals(arrived, [one for writer in writers for one in writer.sent] + shared)
        importer.do("rollback")


def main():
    print("WAYBILL_TEST_SEED", SEED, flush=True)
    with contextlib.ExitStack() as ends:
        agents = [ends.enter_context(Agent(sys.argv[1], sys.argv[2])) for _ in range(WRITERS + 1)]
        for kind, server in servers().items():
            settings = [SNAPSHOT_ISOLATION.format(value) for value in ("OFF", "ON")] if kind == "mariadb" else [""]
            for setting in settings if server else ():  # SQLite has one writer at a time anyway.
                print(kind, setting, flush=True)
                with empty_database(server) as url:
                    trial(agents, kind, url, setting)


if __name__ == "__main__":
    main()
