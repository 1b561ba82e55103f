#!/usr/bin/env python3
"""zmq_subscriber.py PUBLISHER REPLAY COUNT: prints COUNT events as lines, every one, once, in order.

By docs/zeromq-protocol.md, with nothing of waybill: PUBLISHER and REPLAY are ZeroMQ endpoints.
"""
import json
import sys
import time
import zmq

live, replay = zmq.Context.instance().socket(zmq.SUB), zmq.Context.instance().socket(zmq.DEALER)
live.subscribe(b"")  # subscribe first, then replay, and drop what was seen
live.connect(sys.argv[1])
replay.connect(sys.argv[2])
count, seen, last, epoch, sequence = int(sys.argv[3]), set(), {"epoch": "", "position": "0.0"}, "", 0


def take(attributes, payload):
    if attributes["id"] not in seen and len(seen) < count:
        seen.add(attributes["id"])
        print(json.dumps({**attributes, "data": json.loads(payload)}), flush=True)
    last.update(epoch=attributes["epoch"], position=attributes["position"])


def catch_up(place):
    """One request after the other, until everything up to the place has come; what is being settled comes soon."""
    what, end = b"", {}
    while what != b"end" or end["epoch"] == place["epoch"] and number(end) < number(place):
        time.sleep(0.005)
        replay.send_json({"type": "replay", "request": "1", "credit": 1000, "after": last["position"],
                          "epoch": last["epoch"]})
        what = b""
        while what not in (b"end", b"error") and replay.poll(2000):  # a publisher that died does not answer
            what, _, *rest = replay.recv_multipart()
            if what == b"event":
                take(json.loads(rest[1]), rest[2])
                replay.send_json({"type": "credit", "request": "1", "credit": 1})
        end = json.loads(rest[0]) if what == b"end" else {}


def number(place):
    return [int(part) for part in place.get("position", "0.0").split(".")]


while len(seen) < count:
    topic, text, *payload = live.recv_multipart()  # a heartbeat has no payload, and the sequence of the event before
    place = json.loads(text)
    if (place["epoch"], place["sequence"]) != (epoch, sequence + len(payload)):
        catch_up(place)
    elif payload:
        take(place, payload[0])
    epoch, sequence = place["epoch"], place["sequence"]
