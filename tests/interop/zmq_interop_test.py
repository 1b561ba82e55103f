#!/usr/bin/env python3
"""zmq_interop_test.py WAYBILL: a subscriber in Python gets every event, through a stop, and a death of the relay."""

import json
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE, eventually  # noqa: E402

PYTHON = "/usr/bin/python3"  # pyzmq is Debian's (python3-zmq), which no other Python finds
SUBSCRIBER = Path(__file__).with_name("zmq_subscriber.py")


def put(waybill, folder, first, last):
    lines = "".join(
        json.dumps({"event_no": f"E{n}", "aggregate_type": "ORDER", "aggregate_id": str(n % 7),
                    "event_type": "ORDER_PAID", "topic": f"order.{n % 3}", "event_payload": {"no": n}}) + "\n"
        for n in range(first, last + 1))
    words = [waybill, "put", "--store", "sqlite:a.db", "--quiet"]
    subprocess.run(words, cwd=folder, input=lines, text=True, check=True)


def lines_of(path):
    """Without the last one, if the subscriber is still writing it."""
    *whole, _ = path.read_text(encoding="utf-8").split("\n")
    return [json.loads(line) for line in whole]


def main():
    waybill = sys.argv[1]
    with tempfile.TemporaryDirectory(prefix="waybill-interop.") as name, ExitStack() as stack:
        folder = Path(name)
        subprocess.run([waybill, "init", "--store", "sqlite:a.db"], cwd=folder, check=True)
        url = f"zmq+pub+ipc://{folder}/pub?replay={folder}/replay&heartbeat=100ms&hwm=50"

        def start(*words, **streams):
            process = subprocess.Popen(words, cwd=folder, **streams)
            stack.callback(process.kill)
            return process

        def relay():
            return start(waybill, "relay", "--store", "sqlite:a.db", "--to", url, "--lease", "1s", "--quiet")

        out = folder / "out"
        publisher = relay()
        put(waybill, folder, 1, 300)
        with out.open("w", encoding="utf-8") as stream:
            subscriber = start(PYTHON, str(SUBSCRIBER), f"ipc://{folder}/pub", f"ipc://{folder}/replay", "9000",
                               stdout=stream)
        eventually(lambda: len(lines_of(out)) >= 300, "what was there before it came")
        put(waybill, folder, 301, 400)
        eventually(lambda: len(lines_of(out)) >= 400, "the live stream")
        subscriber.send_signal(signal.SIGSTOP)  # too slow: 50 messages wait for it, the others are lost to it
        put(waybill, folder, 401, 6000)
        eventually(lambda: json.loads(subprocess.run(
            [waybill, "stats", "--store", "sqlite:a.db", "--json"], cwd=folder, capture_output=True, text=True,
            check=True).stdout)["by_status"]["succeeded"] == 6000, "delivery without it")
        subscriber.send_signal(signal.SIGCONT)
        eventually(lambda: len(lines_of(out)) >= 6000, "what it had missed")
        put(waybill, folder, 6001, 9000)
        publisher.kill()
        publisher.wait()
        relay()
        subscriber.wait(PATIENCE)
        numbers = [int(line["id"][1:]) for line in lines_of(out)]
        if sorted(numbers) != list(range(1, 9001)):
            sys.exit(f"{len(numbers)} events, {len(set(numbers))} of them different")
        if numbers[:6000] != sorted(numbers[:6000]):
            sys.exit("out of order")
        print("9000 events, each once")


if __name__ == "__main__":
    main()
