"""Finds the events that a consumer has dropped among very many, sends them again, and then finds none.

The events have Snowflake ids and numbers like UUIDs. It prints the time and peak memory of each comparison, and fails
for a wrong answer or more than 64 MB. It starts its own servers.
"""

import argparse
import contextlib
import itertools
import json
import random
import re
import subprocess
import sys
import time
import uuid
from collections.abc import Iterator
from pathlib import Path

from tests.command.reconcile.outbox import drain
from tests.support.testkit import NO_SYNC_OPTIONS, TOOLS, WAYBILL, Server, Session, run, run_trial, say, waybill

DATABASES = ["sqlite", "mariadb", "mysql9", "postgres"]
MOST_BYTES = 64_000_000
OUTBOX = ("biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, "
          "event_payload, publish_status)")
INBOX = "biz_event_inbox (consumer, event_no)"


def new_database(stack: contextlib.ExitStack, kind: str, path: Path) -> str:
    url = f"sqlite:{path}.db"
    if kind != "sqlite":
        url = Server.of(stack, kind, *NO_SYNC_OPTIONS[kind], folder=path).start().url
    waybill("init", url)
    return url


def new_topic(stack: contextlib.ExitStack, folder: Path) -> str:
    stack.callback(run, TOOLS / "broker-server", "kill", folder, status=None)
    url = run(TOOLS / "broker-server", "start", "kafka", folder).stdout.strip()
    run(TOOLS / "broker-server", "topic", folder, "orders")
    return f"{url}/orders"


def insert(url: str, table: str, rows: Iterator[tuple[object, ...]]) -> None:
    with Session(url) as session:
        while part := list(itertools.islice(rows, 10_000)):
            session(f"INSERT INTO {table} VALUES {', '.join(map(repr, part))}")


def compare(title: str, words: list[str], output: Path, missing: list[str], events: int) -> Iterator[str]:
    """Yields the faults. The peak is read from /proc, because a child's rusage includes its parent's memory."""
    start, peak = time.monotonic(), 0
    with output.open("w") as lines, subprocess.Popen([WAYBILL, "reconcile", *words], stdout=lines) as command:
        while command.poll() is None:
            if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{command.pid}/status").read_text()):
                peak = int(found[1]) * 1024
            time.sleep(0.01)
    seconds = time.monotonic() - start
    if command.returncode != (3 if missing else 0):
        yield f"{title}: exit status {command.returncode}"
        return
    *named, summary = map(json.loads, output.read_text().splitlines())
    print(f"{title}: {summary['arrived']} arrived, {summary['missing']} missing, {seconds:.1f} s, {peak / 1e6:.0f} MB")
    if [one["event_no"] for one in named] != missing or summary["arrived"] != events - len(missing):
        yield f"{title}: a wrong answer"
    if peak > MOST_BYTES:
        yield f"{title}: too much memory"


def play(stack: contextlib.ExitStack, folder: Path, options: argparse.Namespace) -> list[str]:
    chance = random.Random(options.seed)
    numbers = [str(uuid.UUID(int=chance.getrandbits(128))) for _ in range(options.events)]
    missing = [numbers[at] for at in sorted(chance.sample(range(options.events), options.dropped))]
    dropped, is_topic = set(missing), options.against == "kafka"
    store = new_database(stack, options.store, folder / "shop")
    other = new_topic(stack, folder / "broker") if is_topic else new_database(stack, options.against, folder / "inbox")

    def deliver() -> None:
        if is_topic:
            waybill("relay", store, "--to", other, "--drain")
        else:
            insert(other, INBOX, (("billing", number) for number in drain(store)))

    say("writing the events")
    payload = json.dumps({"text": "x" * 200})
    insert(store, OUTBOX, ((2**60 + (at << 22), number, "ORDER", str(at), "PAID", "shop", "MQ", payload,
                            0 if is_topic and number not in dropped else 2) for at, number in enumerate(numbers)))
    words = ["--store", store, "--against", other, "--since", "1d", "--grace", "0s", "--json", "--limit", "0"]
    if is_topic:
        deliver()
    else:
        insert(other, INBOX, (("billing", number) for number in ["foreign", *numbers] if number not in dropped))
        words += ["--consumer", "billing", "--kept-for", "30d"]
    faults = [*compare("finding", words, folder / "found", missing, options.events),
              *compare("sending again", [*words, "--send-again"], folder / "sent", missing, options.events)]
    deliver()
    return [*faults, *compare("afterwards", words, folder / "afterwards", [], options.events)]


if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="tools/dev/trial reconcile", description=__doc__)
    parser.add_argument("store", choices=DATABASES)
    parser.add_argument("against", choices=[*DATABASES, "kafka"])
    parser.add_argument("--events", type=int, default=1_000_000)
    parser.add_argument("--dropped", type=int, default=17)
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    sys.exit(run_trial(play, parser.parse_args(), "exactly the dropped events were found, and none afterwards"))
