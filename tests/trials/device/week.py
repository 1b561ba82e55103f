"""A week of a device on a link of 3 KB a second, with outages, bad readings, large events and a full disk.

Fails unless each good reading arrives, unchanged and in order, within an hour of its commit or the link's return, and
the link carries at most 1.5 times the bytes that the good readings alone take on a fast link that never fails.
"""

import argparse
import contextlib
import json
import os
import random
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from tests.integration.brokers.mqtt_peer import Mqtt
from tests.trials.device.link import SILENT, UP, Link
from tests.trials.device.week_plan import BAD, BROKERS_LIMIT, HOUR, TROUBLES, plan_readings, plan_week
from tests.integration.interop.wrong_clock import LIBRARY, wrong_clock
from tests.support.testkit import PATIENCE, SLOWNESS, WAYBILL, Receiver, eventually, run, run_trial, say

RATE = 3000
MOST_BYTES = 1.5  # times the necessary ones
# The protocol and the number of sensors. MQTT 5 tells the relay the broker's limit; with 3.1.1 the broker hangs up.
CASES = {"mqtt3-lone": ("mqtt3", 1), "mqtt3-several": ("mqtt3", 3), "mqtt5-several": ("mqtt5", 3),
         "http-lone": ("http", 1), "http-several": ("http", 3)}
# While a reading waits beside an idle link, the clock gains so many seconds each second. That leaves out none of the
# relay's probes, which are up to 30 seconds apart, and a busy machine has two true minutes for the hour.
HASTE = 30 / SLOWNESS


class Fault(Exception):
    pass


class Clock:
    """The device's wall clock: it runs truly, and skips ahead when told to.

    The monotonic clock stays true. libfaketime does not convert the deadlines of pthread_cond_clockwait(), so under a
    false one the relay's threads would never wake up.
    """

    def __init__(self, file):
        self.file, self.begun, self.skipped = file, time.monotonic(), 0
        self.environment = os.environ | wrong_clock(FAKETIME_TIMESTAMP_FILE=str(file), FAKETIME_NO_CACHE="1")
        self.skip(0)

    def now(self):
        """Seconds since the week began."""
        return time.monotonic() - self.begun + self.skipped

    def skip(self, seconds):
        self.skipped += max(0, round(seconds))
        draft = self.file.with_suffix(".new")
        draft.write_text(f"+{self.skipped}\n")
        draft.replace(self.file)


class Disk:
    """A small file system, and another program's log, which can take all space on it as soon as that is free."""

    def __init__(self, stack, folder):
        self.folder, self.writer, self.is_calm = folder, None, threading.Event()
        folder.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=32m", "none", folder)
        stack.callback(run, "umount", "--lazy", folder)
        stack.callback(self.set_full, False)

    def set_full(self, is_full):
        if is_full and not self.writer:
            self.is_calm.clear()
            self.fill()
            self.writer = threading.Thread(target=self.keep_full)
            self.writer.start()
        elif self.writer and not is_full:
            self.is_calm.set()
            self.writer.join()
            self.writer = None
            (self.folder / "messages").unlink()

    def fill(self):
        with open(self.folder / "messages", "ab", buffering=0) as log, contextlib.suppress(OSError):
            while True:
                log.write(bytes(65536))

    def keep_full(self):
        while not self.is_calm.wait(0.01):
            self.fill()


def start_broker(stack, folder):
    broker = Mqtt(folder)
    broker.start()  # Only a start writes the settings.
    stack.callback(broker.stop)
    broker.stop()
    settings = folder / "mosquitto.conf"
    settings.write_text(re.sub(r"max_packet_size \d+", f"max_packet_size {BROKERS_LIMIT}", settings.read_text()))
    broker.start()
    return broker


def start_process(stack, *words, **how):
    process = stack.enter_context(subprocess.Popen([str(word) for word in words], text=True, **how))

    @stack.callback
    def end():
        process.terminate()
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(PATIENCE)
        process.kill()

    return process


class Centre:
    """The other end of the link. `arrived` has the payload of each reading, in the order of first arrivals."""

    def __init__(self, stack, protocol, broker, topic):
        self.protocol, self.topic, self.arrived = protocol, topic, {}
        if protocol == "http":
            self.port = stack.enter_context(Receiver(self.answer, keeps=False)).port
            return
        self.port = broker.port
        session = ("mosquitto_sub", "-h", "127.0.0.1", "-p", self.port, "-t", topic, "-q", 1, "-c", "-i", topic)
        run(*session, "-E")  # From now on the broker keeps the session's messages.
        lines = start_process(stack, *session, stdout=subprocess.PIPE).stdout
        threading.Thread(target=self.read, args=(lines,), daemon=True).start()

    def url(self, link):
        address = f"127.0.0.1:{link.port}/{self.topic}"
        return {"http": f"http://{address}", "mqtt5": f"mqtt://{address}",
                "mqtt3": f"mqtt://{address}?version=3.1.1"}[self.protocol]

    def answer(self, request):
        payload = json.loads(request.body)
        if payload["c"] is None:
            return 400
        self.arrived.setdefault(payload["no"], payload)
        return 204

    def read(self, lines):
        for line in lines:
            body = json.loads(line)
            payload = body["data"] if self.protocol == "mqtt3" else body
            self.arrived.setdefault(payload["no"], payload)


class Week:
    """One case: a relay that runs throughout, and a sensor program that offers a reading until `put` has taken it."""

    def __init__(self, stack, folder, options, broker, is_over):
        protocol, sensors = CASES[folder.name]
        chance = random.Random(f"{options.seed} {folder.name}")
        self.folder, self.command, self.is_over = folder, options.waybill, is_over
        self.is_short = options.short
        self.period = 6 * HOUR if options.short else HOUR // 2
        # So many seconds pass truly when a trouble begins, for the relay's timeouts and pauses to run.
        self.dwell = 3 if options.short else 15
        self.steps = plan_week(chance, self.period, options.short, options.troubles)
        self.readings = plan_readings(chance, self.steps, sensors, is_bad_oversized=protocol != "http")
        self.good = [one for some in self.readings for one in some if one.kind != BAD]
        self.centre = Centre(stack, protocol, broker, folder.name)
        self.necessary = self.measure_necessary_bytes()

        self.disk, self.clock = Disk(stack, folder / "flash"), Clock(folder / "clock")
        self.link = stack.enter_context(Link(self.centre.port, RATE))
        self.store = f"sqlite:{self.disk.folder}/sensor.db"
        run(self.command, "init", "--preset", "device", "--store", self.store + "?max_bytes=8MiB")
        self.log = stack.enter_context(open(folder / "log", "a", buffering=1))
        self.relay = start_process(stack, self.command, "relay", "--store", self.store, "--to",
                                   self.centre.url(self.link), env=self.clock.environment, stderr=self.log)
        self.unstored, self.owed = [], {}  # `owed` has the time of each good reading's commit.
        self.up_since = self.longest_wait = self.refusals = 0

    def measure_necessary_bytes(self):
        store = f"sqlite:{self.folder}/clean.db"
        run(self.command, "init", "--preset", "device", "--store", store)
        run(self.command, "put", "--store", store, stdin="".join(one.line() for one in self.good))
        with Link(self.centre.port) as link:
            run(self.command, "relay", "--store", store, "--to", self.centre.url(link), "--drain")
            eventually(lambda: len(self.centre.arrived) == len(self.good), "the readings of the clean run")
        self.centre.arrived.clear()
        return link.carried

    def waybill(self, verb, *words, **how):
        return run(self.command, verb, "--store", self.store, *words, env=self.clock.environment, status=None, **how)

    def note(self, text):
        print(f"trial: hour {self.clock.now() / HOUR:.2f}, {self.link.carried:,} bytes: {text}", file=self.log)

    def play(self):
        """Returns what went wrong first, or None."""
        try:
            for at, step in enumerate(self.steps):
                self.clock.skip(at * self.period - self.clock.now())
                self.take(step, self.readings[at], is_new=at > 0 and step != self.steps[at - 1])
                self.await_readings(until=(at + 1) * self.period)
                if step.link == UP and step.first_sensor[-1] == BAD and not self.is_short:
                    self.hasten(until=(at + 1) * self.period)
            self.await_readings(until=float("inf"))
            self.judge_arrivals()
        except Fault as fault:
            self.note(f"{fault}\n{self.waybill('check').stdout}{self.waybill('stats').stdout}"
                      + self.waybill("list", "--status", "pending,in_progress,failed").stdout)
            say(f"{self.folder.name} has failed; see {self.log.name}")
            return f"{self.folder.name}, in hour {self.clock.now() / HOUR:.1f}: {fault}"
        print(f"{self.folder.name}: {len(self.good):,} good readings, of which none waited over "
              f"{self.longest_wait:.0f} s; {self.link.carried:,} bytes, {self.link.carried / self.necessary:.2f} times "
              f"the necessary; the full disk refused {self.refusals} runs of put", flush=True)
        return None

    def take(self, step, readings, is_new):
        if is_new:
            self.note(step)
        self.disk.set_full(step.is_disk_full)
        self.set_link(UP if step.cut_after else step.link)
        cut_at = self.link.carried + step.cut_after
        self.put(readings, may_fail=step.is_disk_full)
        if step.cut_after:
            self.watch(lambda: self.link.carried >= cut_at or not self.owed)
            self.set_link(step.link)
        if is_new and (step.link == SILENT or BAD in step.first_sensor):
            self.let_pass(self.dwell)
        elif is_new and step.link != UP:
            self.let_pass(self.dwell / 5)
        elif step.link != UP or BAD in step.first_sensor:
            self.let_pass(0.1)

    def set_link(self, state):
        if state == UP and self.link.state != UP:
            self.up_since = self.clock.now()
        self.link.become(state)

    def put(self, readings, may_fail):
        self.unstored += readings
        put = self.waybill("put", stdin="".join(one.line() for one in self.unstored))
        if put.returncode == 0:
            self.owed |= {one.number: self.clock.now() for one in self.unstored if one.kind != BAD}
            self.unstored = []
        elif may_fail:
            self.refusals += 1
            self.note(put.stderr.strip())
        else:
            raise Fault(f"put failed although the disk has room: {put.stderr.strip()}")

    def let_pass(self, seconds):
        end = time.monotonic() + seconds
        self.watch(lambda: time.monotonic() >= end)

    def await_readings(self, until):
        """Returns with an idle link, since the clock must not skip while bytes move."""
        self.watch(lambda: self.link.idle_seconds() > 0.03
                   and (self.link.state != UP or not self.owed or self.clock.now() >= until))

    def hasten(self, until):
        """One long skip would hide the bytes that the relay spends on a bad reading meanwhile."""
        self.watch(lambda: self.link.idle_seconds() > 0.03 and self.clock.now() >= until, always_hastens=True)

    def watch(self, is_done, always_hastens=False):
        hastened = time.monotonic()
        while True:
            self.judge_progress()
            if is_done():
                return
            time.sleep(0.02)
            if self.link.state != UP or not (self.owed or always_hastens):
                hastened = time.monotonic()
            elif time.monotonic() - hastened > 1 and self.link.idle_seconds() > 0.5:
                self.clock.skip(HASTE)
                hastened = time.monotonic()

    def judge_progress(self):
        if self.is_over.is_set():
            raise Fault("the trial was interrupted")
        if self.relay.poll() is not None:
            raise Fault(f"the relay ended with status {self.relay.returncode}")
        if self.link.carried > MOST_BYTES * self.necessary:
            raise Fault(f"the link has carried {self.link.carried:,} bytes, and the whole week needs "
                        f"{self.necessary:,}; {len(self.owed)} good readings wait")
        if self.link.state != UP:
            return
        for number, committed in list(self.owed.items()):
            waited = self.clock.now() - max(committed, self.up_since)
            self.longest_wait = max(self.longest_wait, waited)
            if number in self.centre.arrived:
                del self.owed[number]
            elif waited > HOUR:
                raise Fault(f"the good reading {number} has not arrived after an hour with the link up")

    def judge_arrivals(self):
        if changed := [one.number for one in self.good if self.centre.arrived.get(one.number) != one.payload]:
            raise Fault(f"{len(changed)} good readings are changed or missing, first {changed[0]}")
        for sensor in {one.sensor for one in self.good}:
            written = dict.fromkeys(one.number for one in self.good if one.sensor == sensor)
            if [number for number in self.centre.arrived if number in written] != list(written):
                raise Fault(f"the readings of sensor {sensor} arrived out of order")


def play(stack, folder, options):
    schemes = run(options.waybill, "urls").stdout
    names = options.only or [name for name in CASES if re.search(rf"^ *{name[:4]}\b", schemes, re.M)]
    if not names:
        return ["the program has neither MQTT nor HTTP"]
    broker = start_broker(stack, folder / "broker") if any(name.startswith("mqtt") for name in names) else None
    is_over = threading.Event()

    def play_case(name):
        (folder / name).mkdir()
        with contextlib.ExitStack() as own:
            return Week(own, folder / name, options, broker, is_over).play()

    # The cases mostly wait for their links, so they run side by side.
    pool = stack.enter_context(ThreadPoolExecutor(len(names)))
    stack.callback(is_over.set)
    return [fault for fault in pool.map(play_case, names) if fault]


def main():
    parser = argparse.ArgumentParser(prog="tools/dev/trial device", description=__doc__)
    parser.add_argument("--waybill", default=WAYBILL, metavar="PATH", help="the program to try")
    parser.add_argument("--seed", type=int, default=os.environ.get("WAYBILL_TEST_SEED")
                        or (1 if os.environ.get("CI") else random.randrange(1_000_000)))
    parser.add_argument("--short", action="store_true", help="each trouble once, and 4 readings a day instead of 48")
    parser.add_argument("--only", nargs="+", choices=CASES, help="default: all whose protocol the program has")
    parser.add_argument("--troubles", nargs="*", choices=TROUBLES, default=TROUBLES,
                        help="default: all. Without large events, the limit of bytes leaves hardly room for a retry")
    parser.add_argument("--unshared", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not options.unshared:
        # In a namespace of its own, not even a trial that is killed leaves its disks mounted.
        unshare = ["unshare", "--mount", *(["--map-root-user"] if os.geteuid() else [])]
        if not LIBRARY or run(*unshare, "true", status=None).returncode != 0:
            print("TEST SKIPPED: it needs libfaketime, and the right to mount a tmpfs")
            return 1
        os.execvp("unshare", [*unshare, sys.executable, "-B", *sys.argv, "--unshared"])
    return run_trial(play, options, "each good reading arrived in time, and few bytes were wasted")


if __name__ == "__main__":
    sys.exit(main())
