"""Subscribers with ZeroMQ's heartbeats leave in the middle of their replays, while the relay is stopped now and then.

The trial fails if the relay ends, or if a subscriber does not get all events afterwards.
"""

import argparse
import json
import random
import signal
import subprocess
import sys
import time

import zmq

from tests.support.testkit import PATIENCE, WAYBILL, eventually, run, run_trial, waybill

EVENTS = 3000


def with_heartbeats(kind, endpoint):
    socket = zmq.Context.instance().socket(kind)
    socket.linger, socket.heartbeat_ivl, socket.heartbeat_timeout = 0, 1, PATIENCE * 1000
    socket.connect(endpoint)
    return socket


def interrupt_replay(relay, endpoints, chance):
    """Grants credit for each event, as the manual's subscriber does. Returns whether the relay has answered."""
    with with_heartbeats(zmq.SUB, endpoints[0]) as live, with_heartbeats(zmq.DEALER, endpoints[1]) as replay:
        live.subscribe("waybill.heartbeat")
        replay.send_json({"type": "replay", "request": "r", "after": "0.0", "credit": 500})
        for _ in range(chance.randrange(1, 500)):
            eventually(lambda: replay.poll(100) or relay.poll() is not None, "a replayed event")
            if relay.poll() is not None:
                return False
            replay.recv_multipart()
            replay.send_json({"type": "credit", "request": "r", "credit": 1})
        if chance.random() < 0.5:
            relay.send_signal(signal.SIGSTOP)
        for number in range(30):
            live.subscribe(f"topic.{number}")
            replay.send_json({"type": "credit", "request": "r", "credit": 1})
        time.sleep(chance.random() / 100)
    time.sleep(0.005)
    relay.send_signal(signal.SIGCONT)
    return True


def play(stack, folder, options):
    store, log = f"sqlite:{folder}/events.db", folder / "relay.log"
    waybill("init", store, "--preset", "device")
    waybill("put", store, stdin="".join(
        json.dumps({"event_no": f"E{n}", "aggregate_type": "SENSOR", "aggregate_id": str(n), "event_type": "MEASURED",
                    "topic": "temp.in", "event_payload": n}) + "\n" for n in range(EVENTS)))
    url = f"zmq+pub+ipc://{folder}/pub?replay={folder}/replay"
    if options.tcp:
        url = "zmq+pub://127.0.0.1:0?replay=127.0.0.1:0"
    errors = stack.enter_context(log.open("w"))
    relay = subprocess.Popen([WAYBILL, "relay", "--store", store, "--to", url], stderr=errors)
    stack.callback(relay.wait)
    stack.callback(relay.kill)
    line = eventually(lambda: log.read_text().partition("publishing on ")[2].partition("\n")[0], "the relay's start")
    endpoints = line.split(", replay on ")
    subscribe = [WAYBILL, "subscribe", endpoints[0].replace("tcp:", "zmq+pub:").replace("ipc:", "zmq+pub+ipc:"),
                 "--from", "start", "--count", EVENTS, "--quiet"]
    run(*subscribe)
    chance = random.Random(options.seed)
    for done in range(options.replays):
        if not interrupt_replay(relay, endpoints, chance):
            return [f"the relay ended with status {relay.poll()} after {done} replays: {log.read_text()[-200:]}"]
    got = [json.loads(line) for line in run(*subscribe).stdout.splitlines()]
    relay.terminate()
    print(f"{options.replays} replays were interrupted; then a subscriber got {len(got)} of {EVENTS} events")
    if [(event["id"], event["data"]) for event in got] != [(f"E{n}", n) for n in range(EVENTS)]:
        return ["events are missing, changed or out of order"]
    return [f"the relay ended with status {relay.wait()}"] if relay.wait() else []


parser = argparse.ArgumentParser(prog="tools/dev/trial zeromq", description=__doc__)
parser.add_argument("--replays", type=int, default=500)
parser.add_argument("--tcp", action="store_true", help="on loopback, instead of Unix sockets")
parser.add_argument("--seed", type=int, default=random.randrange(2**32))
sys.exit(run_trial(play, parser.parse_args()))
