"""Relays a backlog to a broker that is killed again and again, and reads it back with an independent client.

Fails if an event is lost, changed, out of order or charged an attempt, or if the relay needs 100 MB. Mosquitto, which
confirms from memory, gets SIGTERM unless --sigkill is given.
"""

import argparse
import contextlib
import signal
import sys
import tempfile
from pathlib import Path

from tests.integration.brokers.peers import PEERS
from tests.integration.brokers.source_trial import source_trial
from tests.integration.brokers.stage import SUCCEEDED, Stage, event, peak_megabytes, stop


def trial(peer, stage, options):
    if options.file:
        stage.waybill("put", options.file.resolve())
    else:
        for first in range(0, options.events, 10_000):
            stage.put(event(number, number % 300) for number in range(first, min(first + 10_000, options.events)))
    numbers = [number for (number,) in stage.rows("event_no")]
    peer.create("trial")
    peer.close()
    relay, in_backlog = stage.deliver(peer.url("trial"), "--batch", "1000"), 0
    for kill in range(1, options.kills + 1):
        stage.crash_after(numbers[kill * len(numbers) // (options.kills + 2)], peer)
        left = stage.count("publish_status <> ?", SUCCEEDED)
        in_backlog += left > 0
        print(f"{peer.kind}: kill {kill}, {left} events left", file=sys.stderr)
        peer.start()
    stage.wait_for_delivery()
    megabytes = peak_megabytes(relay)
    status = stop(relay)
    faults, repetitions = stage.books(peer, peer.read("trial"))
    print(f"{peer.kind}: {len(numbers)} events, {in_backlog} times {peer.crash_signal.name} during the backlog, "
          f"{repetitions} repetitions, relay {megabytes:.0f} MB and exit status {status}: "
          f"{'; '.join(faults) or 'none lost, changed or out of order'}", flush=True)
    return not faults and status == 0 and megabytes < 100


def main():
    parser = argparse.ArgumentParser("tools/dev/trial broker", description=__doc__)
    parser.add_argument("kind", choices=[*PEERS, "all"])
    parser.add_argument("file", nargs="?", type=Path, help="events as NDJSON, instead of generated ones")
    parser.add_argument("--events", type=int, default=100_000, help="how many to generate (%(default)s)")
    parser.add_argument("--kills", type=int, default=20, help="spread over the backlog (%(default)s)")
    parser.add_argument("--sigkill", action="store_true", help="also for Mosquitto")
    parser.add_argument("--consume", action="store_true",
                        help="the other way: an independent client writes, and `waybill consume` is killed")
    options = parser.parse_args()
    kinds = [kind for kind, peer in PEERS.items() if peer.is_source or not options.consume]
    if options.kind not in [*kinds, "all"]:
        parser.error(f"{options.kind} is only a destination")
    passed = True
    for kind in kinds if options.kind == "all" else [options.kind]:
        with contextlib.ExitStack() as stack:
            peer = PEERS[kind](stack.enter_context(tempfile.TemporaryDirectory(prefix="waybill-trial.")))
            if options.sigkill:
                peer.crash_signal = signal.SIGKILL
            stack.callback(peer.stop)
            stack.callback(peer.close)
            peer.start()
            run = source_trial if options.consume else trial
            passed &= run(peer, stack.enter_context(contextlib.closing(Stage())), options)
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
