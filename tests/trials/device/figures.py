"""Size, memory and wake-ups of WAYBILL_COMMAND beside their limits; run by tools/device. Status 1 when one is over."""

import contextlib
import os
import subprocess
import sys
import time

from tests.trials.device.rig import DEFAULTS, LARGEST_PROGRAM, MB, WAYBILL, Rig, idle_relays, memory, wake_ups

KINDS = ("stdout", "zmq+pub", "zmq+ack")


def of_device():
    yield "program, MB", os.path.getsize(WAYBILL) / MB, LARGEST_PROGRAM / MB
    with contextlib.ExitStack() as stack:
        relays = idle_relays(stack, KINDS)
        time.sleep(3)
        for kind, relay, rate in zip(KINDS, relays, wake_ups(relays, 20), strict=True):
            yield f"idle relay to {kind}: wake-ups a second", rate, 1
            yield f"idle relay to {kind}: resident, MB", memory(relay, "VmRSS") / MB, 8
            yield "  of that not backed by files", memory(relay, "RssAnon") / MB, None
            yield "  peak since its start", memory(relay, "VmHWM") / MB, None
    for count, size, limit in ((300, MB, 32), (1_000_000, 256, 16)):
        with Rig() as rig:
            yield f"{count:,} events of {size:,} bytes: peak of put, MB", rig.fill_by_put(count, size) / MB, limit
            yield "  peak of the relay to stdout", rig.deliver("stdout") / MB, limit


def under_limit():
    has_http = "\nhttp" in subprocess.check_output([WAYBILL, "urls"], text=True).replace(" ", "")
    for kind in KINDS + ("http",) * has_http:
        with Rig(DEFAULTS, 65536) as rig:
            rig.fill(300, MB)
            yield f"defaults, ulimit -d 65536, 300 events of 1 MB to {kind}: peak, MB", rig.deliver(kind) / MB, None


def main():
    over = False
    for name, value, limit in {"device": of_device, "limit": under_limit}[sys.argv[1]]():
        is_over = limit is not None and value > limit
        print(f"{name:70}{value:7.2f}", f" {'OVER' if is_over else 'at most'} {limit}" if limit else "", flush=True)
        over = over or is_over
    return int(over)


if __name__ == "__main__":
    sys.exit(main())
