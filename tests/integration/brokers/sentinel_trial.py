"""Lets Sentinel fail Redis over again and again, while relays deliver.

Three stores get events all the time. One has a relay that keeps running, and one a relay that is started anew at a
random moment of each failover. The third delivers to a subscription. The trial fails if the last primary lacks an
event, or has one changed or out of order.
"""

import argparse
import contextlib
import itertools
import os
import random
import socket
import subprocess
import sys
import time
from pathlib import Path

import redis

from tests.integration.brokers.redis_peer import Redis
from tests.integration.brokers.stage import Stage, event, stop
from tests.support.testkit import eventually, run_trial
from tests.support.testkit.trial import say

LONGEST_FAILOVER = 120  # seconds


def start_sentinel(stack: contextlib.ExitStack, folder: Path, primary: Redis) -> redis.Redis:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    config = folder / "sentinel.conf"
    config.write_text(f"bind 127.0.0.1\nport {port}\ndir {folder}\nlogfile sentinel.log\n"
                      f"sentinel monitor shop 127.0.0.1 {primary.port} 1\n")
    server = primary.folder / "server/usr"
    libraries = {"LD_LIBRARY_PATH": str(next(server.glob("lib/*/liblzf.so.1")).parent)}
    process = stack.enter_context(subprocess.Popen([server / "bin/redis-server", config, "--sentinel"],
                                                   env=os.environ | libraries))
    stack.callback(process.terminate)
    eventually(lambda: "+monitor" in "".join(log.read_text() for log in folder.glob("sentinel.log")))
    return stack.enter_context(redis.Redis("127.0.0.1", port))


def settled_primary(nodes: list[Redis], sentinel: redis.Redis) -> Redis | None:
    """Returns the primary once all others follow it, and Sentinel has seen that."""
    known = sentinel.sentinel_master("shop")
    primary = next(node for node in nodes if node.port == known["port"])
    following = [one for one in sentinel.sentinel_slaves("shop") if one["flags"] == "slave"
                 and (one["master-port"], one["master-link-status"]) == (primary.port, "ok")]
    return primary if known["flags"] == "master" and len(following) == len(nodes) - 1 else None


def play(stack: contextlib.ExitStack, folder: Path, options: argparse.Namespace) -> list[str]:
    chance, numbers = random.Random(options.seed), itertools.count()
    nodes = [Redis(folder / f"redis-{at}") for at in range(1 + options.replicas)]
    for node in nodes:
        stack.callback(node.stop)
        node.start()
        node.call("CONFIG SET", "appendfsync", "no")  # Nothing crashes.
    for node in nodes[1:]:
        node.call("REPLICAOF", "127.0.0.1", nodes[0].port)
    eventually(lambda: nodes[0].call("INFO")["connected_slaves"] == options.replicas)
    sentinel = start_sentinel(stack, folder, nodes[0])
    hosts = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
    stages = {name: stack.enter_context(contextlib.closing(Stage())) for name in ("running", "restarted", "subscribed")}
    urls = {name: f"redis://{hosts}/{name}{options.query}" for name in stages}
    (stages["subscribed"].folder / "relay.toml").write_text(
        f'[[subscription]]\nname = "redis"\nto = "{urls["subscribed"]}"\nfrom = "start"\n')
    stages["subscribed"].run("relay", "--config", "relay.toml")
    stages["running"].run("relay", "--to", urls["running"])
    restarted = stages["restarted"].run("relay", "--to", urls["restarted"])

    def write(seconds: float) -> None:
        for _ in range(round(seconds / 0.2)):
            events = [event(number, number % 7) for number in itertools.islice(numbers, 5)]
            for stage in stages.values():
                stage.put(events)
            time.sleep(0.2)

    def write_until_settled(old: Redis | None = None) -> Redis:
        deadline = time.monotonic() + LONGEST_FAILOVER
        while (primary := settled_primary(nodes, sentinel)) in (None, old):
            assert time.monotonic() < deadline, "the failover does not end"
            write(0.2)
        return primary

    primary = write_until_settled()
    for failover in range(1, options.failovers + 1):
        stop(restarted)
        sentinel.execute_command("SENTINEL FAILOVER", "shop")
        write(chance.choice((0.2, 0.4, 0.8, 3)))
        restarted = stages["restarted"].run("relay", "--to", urls["restarted"])
        primary = write_until_settled(primary)
        write(1)
        say(f"failover {failover}: the primary is on port {primary.port}")
    faults = []
    for name, stage in stages.items():
        stage.wait_for_delivery()
        stage.wait(lambda stage=stage: "backlog=0;" in stage.waybill("check", status=None).stdout, LONGEST_FAILOVER)
        found, repetitions = stage.books(primary, primary.read(name))
        print(f"{name}: {stage.count()} events, {options.failovers} failovers, {repetitions} repetitions")
        faults += [f"{name}: {fault}" for fault in found]
    return faults


if __name__ == "__main__":
    parser = argparse.ArgumentParser("tools/dev/trial sentinel", description=__doc__)
    parser.add_argument("--failovers", type=int, default=20, help="(%(default)s)")
    parser.add_argument("--replicas", type=int, default=2, help="(%(default)s)")
    parser.add_argument("--query", default="", help="follows each URL; '?replicas=0' shows the loss")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    sys.exit(run_trial(play, parser.parse_args()))
