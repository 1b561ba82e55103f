"""Relays events of ten Kafka topics, with all of them healthy and with one that has no leader, in turns.

Prints the rate of the nine healthy topics in both conditions. Fails if the median ratio is below 0.8, or if one of
their events is not delivered or any is charged an attempt.
"""

import argparse
import contextlib
import os
import shutil
import statistics
import sys
import tempfile
import time
from pathlib import Path

from tests.integration.brokers.kafka_peer import Kafka
from tests.integration.brokers.peer import eventually
from tests.integration.brokers.stage import SUCCEEDED, Stage, event, stop

HEALTHY = [f"orders-{number}" for number in range(9)]


def backlog(tenth: str, events: int) -> Stage:
    stage, topics = Stage(), [*HEALTHY, tenth]
    for first in range(0, events, 10_000):
        stage.put(event(number, number % 1000, topic=topics[number % 10])
                  for number in range(first, min(first + 10_000, events)))
    return stage


def rate(peer: Kafka, prepared: Stage, options: argparse.Namespace) -> tuple[float, float]:
    """Events of the nine topics a second from the relay's start, and the relay's seconds of processor time."""
    with contextlib.closing(Stage()) as stage:
        for file in prepared.folder.glob("events.db*"):
            shutil.copy(file, stage.folder)
        healthy = "topic LIKE 'orders-%'"
        last = stage.rows("event_no", healthy)[-1][0]
        stage.waybill("rules", f"order={options.order}")
        started = time.monotonic()
        relay = stage.run("relay", "--to", peer.url("{topic}"), "--batch", options.batch)
        # The cheap question first: counting would take the processor from the relay.
        stage.wait(lambda: stage.count("event_no = ? AND publish_status = ?", last, SUCCEEDED), 3600)
        stage.wait(lambda: not stage.count(f"{healthy} AND publish_status <> ?", SUCCEEDED), 3600)
        seconds = time.monotonic() - started
        ticks = Path(f"/proc/{relay.pid}/stat").read_text().rpartition(") ")[2].split()[11:13]
        if stop(relay) != 0 or stage.count("retry_count > 0"):
            sys.exit(f"The relay failed, or charged an attempt:\n{stage.log()}")
        return stage.count(healthy) / seconds, sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def main() -> int:
    parser = argparse.ArgumentParser("tools/dev/trial broker kafka-leaderless", description=__doc__)
    parser.add_argument("--events", type=int, default=100_000, help="of all ten topics, in each run (%(default)s)")
    parser.add_argument("--rounds", type=int, default=5, help="each has one run of both conditions (%(default)s)")
    parser.add_argument("--order", default="aggregate", help="the relay's (%(default)s)")
    parser.add_argument("--batch", default="1000", help="the relay's (%(default)s)")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="waybill-trial.")))
        peer = Kafka(folder / "first")
        stack.callback(peer.stop)
        peer.start()
        second = peer.second_broker(folder / "second")
        stack.callback(second.stop)
        second.start()
        eventually(lambda: peer.brokers() == 2)
        for topic in [*HEALTHY, "led"]:
            peer.create(topic)
        peer.create("leaderless", brokers=[2])
        second.stop()
        eventually(lambda: peer.brokers() == 1)
        stores = {tenth: stack.enter_context(contextlib.closing(backlog(tenth, options.events)))
                  for tenth in ("led", "leaderless")}
        rate(peer, stores["led"], options)  # The broker is slow until its code is compiled.
        ratios = []
        for turn in range(options.rounds):
            rates = {tenth: rate(peer, stores[tenth], options) for tenth in sorted(stores, reverse=turn % 2 == 1)}
            ratios.append(rates["leaderless"][0] / rates["led"][0])
            print(*(f"tenth topic {tenth}: {rates[tenth][0]:.0f} events/s, {rates[tenth][1]:.1f} s of CPU;"
                    for tenth in stores), f"ratio {ratios[-1]:.2f}", flush=True)
    print(f"With one of ten topics leaderless, the other nine keep {statistics.median(ratios):.2f} of their rate.")
    return 0 if statistics.median(ratios) >= 0.8 else 1


if __name__ == "__main__":
    sys.exit(main())
