"""Four producers, several relays and an archiver work on one table, and the server must count no deadlock.

A store repeats what a deadlock has rolled back, so only the server's own counter shows one. The receiver refuses one
request in 20, so that there are retries too.
"""

import argparse
import itertools
import json
import random
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from tests.support.testkit import (NO_SYNC_OPTIONS, PATIENCE, WAYBILL, Receiver, Relays, Server, eventually, run_trial,
                                   say, waybill)

PRODUCERS = "ABCD"
BACKLOG = 1000  # The producers stay at most so many events ahead of the deliveries.
OTHER_SESSIONS = "SELECT 1 FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"


def deadlocks_of(server):
    if server.kind != "postgres":
        return server.sql("SELECT count FROM information_schema.innodb_metrics WHERE name = 'lock_deadlocks'")[0][0]
    # A session may keep its counts to itself until it ends.
    eventually(lambda: not server.sql(OTHER_SESSIONS), "the end of the sessions")
    return server.sql("SELECT sum(deadlocks) FROM pg_stat_database")[0][0]


def produce(url, name, end, written, delivered, chance):
    """Feeds one `waybill put` with a few events at a time, and returns its exit status."""
    numbers = itertools.count()
    with subprocess.Popen([WAYBILL, "put", "--store", url, "--quiet"], stdin=subprocess.PIPE,
                          stdout=subprocess.DEVNULL, text=True) as put:
        while time.monotonic() < end:
            for _ in range(chance.randint(1, 20) if len(written) < len(delivered) + BACKLOG else 0):
                event = {"event_no": f"{name}-{next(numbers)}", "aggregate_type": "ORDER", "event_type": "CHANGED",
                         "aggregate_id": str(chance.randrange(100_000)), "event_payload": {}}
                written.add(event["event_no"])
                print(json.dumps(event), file=put.stdin)
            put.stdin.flush()
            time.sleep(0.01)
        put.stdin.close()
        return put.wait(PATIENCE)


def play(stack, folder, options):
    server = Server.of(stack, options.kind, *NO_SYNC_OPTIONS[options.kind], folder=folder / "server").start()
    waybill("init", server.url)
    waybill("rules", server.url, "order=none", "write-once=false", "retry=10ms")  # Each event is claimed.
    chance, delivered = random.Random(options.seed), set()

    def answer(request):
        if chance.randrange(20) == 0:
            return 422
        delivered.add(request.headers["ce-id"])
        return 200

    receiver = stack.enter_context(Receiver(answer, keeps=False))
    relays = Relays(stack, folder, parse=None)
    for _ in range(4 if options.partitions else 3):
        relays.start(server.url, *["--partitions"] * options.partitions, to=receiver.url, order="none")
    relays.await_start(server.url, len(relays.processes))

    written, end = set(), time.monotonic() + options.seconds
    with ThreadPoolExecutor(len(PRODUCERS)) as pool:
        producers = [pool.submit(produce, server.url, name, end, written, delivered, chance) for name in PRODUCERS]
        while time.monotonic() < end:
            waybill("archive", server.url, "--older-than", "1s", "--batch", "500")
    faults = [f"a producer ended with status {one.result()}" for one in producers if one.result() != 0]
    relays.await_settlement(server.url)
    faults += [f"a relay ended with status {status}" for status in relays.stop() if status != 0]
    say(f"{len(delivered)} events were delivered")
    if delivered != written:
        faults.append(f"{len(written)} events were written")
    if count := deadlocks_of(server):
        faults.append(f"the server has counted {count} deadlocks")
    return faults


def main():
    parser = argparse.ArgumentParser(prog="tools/dev/trial deadlocks", description=__doc__)
    parser.add_argument("kind", choices=NO_SYNC_OPTIONS)
    parser.add_argument("--seconds", type=float, default=600, help="how long the producers write (default: 600)")
    parser.add_argument("--partitions", action="store_true", help="four relays that share the partitions, not three")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), help="chooses aggregates and refusals")
    return run_trial(play, parser.parse_args(), "no deadlock")


if __name__ == "__main__":
    sys.exit(main())
