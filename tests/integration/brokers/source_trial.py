"""Consumes an independent client's messages with a `waybill consume` that is killed again and again."""

import base64
import json
import random
import sys
from collections import defaultdict

from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED, peak_megabytes, stop

KEYS = 20


def untidy_bodies(count, chance, with_empty):
    """JSON, runs of equal bodies, bytes and empty ones."""
    kinds = [lambda at: b'{"n":%d}' % at, lambda _: b'{"open":true}', lambda _: b"\xff" + chance.randbytes(200),
             *[lambda _: b""] * with_empty]
    return [kinds[at // 3 % len(kinds)](at) for at in range(count)]


def write_messages(peer, count):
    """The bodies by the aggregate that they are to have. Where a broker has keys, the last share has none."""
    chance, written, has_keys = random.Random(1), {}, peer.kind in ("kafka", "rocketmq")
    for key in [*(f"key-{at}" for at in range(KEYS - 1)), ""]:
        bodies = untidy_bodies(count // KEYS, chance, peer.kind != "rocketmq")
        # RocketMQ's client chooses a queue by the key, but does not send it.
        headers = {"__SHARDINGKEY": key} if key and peer.kind == "rocketmq" else {}
        peer.write("trial", [Message(headers, body) for body in bodies], *[key] * has_keys)
        written.setdefault(key if has_keys else "", []).extend(bodies)
    return written


def body_of(payload):
    value = json.loads(payload)
    if isinstance(value, dict) and "data_base64" in value:
        return base64.b64decode(value["data_base64"])
    return b"" if value is None else payload.encode()


def faults_of(peer, stage, written):
    got = defaultdict(list)
    for aggregate, payload in stage.rows("aggregate_id, event_payload"):
        got[aggregate if aggregate in written else ""].append(body_of(payload))
    faults = [f"{dead} dead"] if (dead := stage.count("publish_status = ?", FAILED)) else []
    for key, bodies in written.items():
        rest = iter(got[key])
        if not key and len(written) > 1:  # messages without a key are spread over the partitions
            whole = sorted(bodies) == sorted(got[key])
        else:
            whole = bodies == got[key] if peer.has_positions else all(body in rest for body in bodies)
        if not whole:
            faults.append(f"key '{key}' has {len(got[key])} of {len(bodies)}, or they are changed or out of order")
    return faults


def source_trial(peer, stage, options):
    peer.create("trial")
    if peer.kind == "mqtt":  # only the consumer's session is to keep the messages
        peer.remove("trial")
    url = peer.source("trial", accept="any", timeout="20s", connect_timeout="20s")
    stage.waybill("consume", url, "--drain")
    written = write_messages(peer, options.events)
    peer.close()
    total, bound, full, peaks = sum(map(len, written.values())), options.events * 2 // 5, [], []

    def has_taken(count):
        if stage.count("publish_status = 0") == bound and "full" in stage.log()[sum(full):]:
            full.append(len(stage.log()) - sum(full))
            stage.make_room()
        return stage.count() >= count

    for life in range(1, options.kills + 2):
        consumer = stage.run("consume", url, store=f"sqlite:events.db?max_events={bound}")
        goal = min(stage.count() + total // (options.kills + 10), total) if life <= options.kills else total
        stage.wait(lambda goal=goal: has_taken(goal), 600)
        peaks.append(peak_megabytes(consumer))
        if life <= options.kills:
            consumer.kill()
            consumer.wait()
            print(f"{peer.kind}: kill {life} at {stage.count()} events", file=sys.stderr)
    status = stop(consumer)
    stage.waybill("consume", url, "--drain")
    faults = faults_of(peer, stage, written)
    print(f"{peer.kind}: {total} messages, consume killed {options.kills} times, store full {len(full)} times, "
          f"{stage.count() - total} repetitions, {min(peaks):.0f} to {max(peaks):.0f} MB, exit status {status}: "
          f"{'; '.join(faults) or 'none lost, changed or out of order'}", flush=True)
    return not faults and status == 0 and len(full) >= 2 and max(peaks) < 100
