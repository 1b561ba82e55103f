"""Runs one case from an empty folder to its findings."""

import json
import math
import os
import random
import re
import subprocess
import threading
import time
import traceback
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

from tests.integration.interop.wrong_clock import wrong_clock
from tests.trials.soak import audit
from tests.trials.soak.cases import fits, name_of
from tests.trials.soak.gauges import Gauges, use_of
from tests.trials.soak.incidents import INCIDENTS, LOSE_LEASES, NOT_IN_LONG_RUNS
from tests.trials.soak.ledger import (PAUSED, RESUMED, Arrival, Cause, Deadline, Destination, Inquiry, Ledger, Probe,
                                      announcement_number)
from tests.trials.soak.logs import LogReader, LogWriter
from tests.trials.soak.processes import (BATCH, BREAKER, PATIENCE, RETRY, SLOWNESS, WORKERS, Abandoned, Relay,
                                         WaitedInVain, eventually, retention_of)
from tests.trials.soak.producers import STYLES, Producer
from tests.trials.soak.receivers import RECEIVERS, HttpReceiver
from tests.trials.soak.sources import Publisher, Reader
from tests.trials.soak.stores import MAX_EVENTS, ON_SERVERS, Sqlite, Store
from tests.trials.soak.tables import ATTEMPTS
from tests.support.testkit import grants_of

LONG_LEASE = 120 * max(1, SLOWNESS)  # An event that waits for this lease is late however the patience is scaled.
AGE_WARN = 0.3
STANDSTILL = 1  # After so many seconds without an arrival at a destination, `show` is asked why.
IDLE = 1.2  # After so many seconds without work a relay has finished every look that earlier events set off.
LONGEST_BACKOFF = 5  # A source that has found its store full looks again after so many seconds at most.
# The subscription "late" is added while events flow, and wants one type only.
NAMES = {"route": ["route"], "subscriptions": ["all", "late"], "both": ["route", "all", "late"]}


class Trial:
    """Its methods belong to the thread of run(), but for those that producers and receivers call."""

    def __init__(self, case, options, folder, servers, interrupted):
        self.case, self.options, self.folder, self.interrupted = case, options, folder, interrupted
        self.servers, self.server = servers, next((servers[kind] for kind in case & ON_SERVERS.keys()), None)
        self.seed = f"{options.seed}/{name_of(case)}"
        self.chance = random.Random(self.seed)
        self.ledger = Ledger(ordered="ordered" in case, keeps_all={"no-retention", "unbounded"} <= case,
                             may_drop="drop" in case or "max-bytes" in case,
                             keeps_copies="no-status" in case or "deleted-at-once" in case,
                             has_broker="source" in case)
        self.may_delay = True  # Producers of the style "delayed" write events that are due later.
        self.loses_leases = bool(options.minutes or case & LOSE_LEASES)
        self.lease = options.lease if self.loses_leases else LONG_LEASE
        self.slack, self.pause_delay = options.patience * SLOWNESS, options.pause_delay * SLOWNESS
        self.environment = {key: value for key, value in os.environ.items()
                            if not key.startswith(("WAYBILL_", "AWS_")) and not key.lower().endswith("_proxy")}
        # Reading the public authorities takes a client of MySQL longer than the rest of its work.
        self.environment["SSL_CERT_FILE"] = "/dev/null"
        self.stack, self.over, self.stop_writing = ExitStack(), threading.Event(), threading.Event()
        self.stores, self.processes, self.relays, self.producers, self.writing = [], [], [], [], []
        self.receivers, self.writer, self.publishers, self.readers = {}, None, [], []
        self.findings, self.hooks, self.gauges, self.next_look = [], [], Gauges(), 0

    def run(self):
        """Returns the findings."""
        with self.stack:
            self.stack.callback(self.over.set)
            self.set_up()
            self.write_backlog()
            self.start_work()
            self.suffer()
            self.finish()
            findings = audit.audit(self.ledger) + self.findings
            if findings:
                self.keep_evidence()
        return findings

    def keep_evidence(self):
        """A database on a server is dropped with its case, so a backup has to stand in for it."""
        for store in self.stores:
            (self.folder / f"{store.name}.stats").write_text(json.dumps(self.ledger.stats[store.name], indent=2))
            if not store.is_file:
                self.command(store, "backup", f"{store.name}.sql")

    # --- the course of a case

    def set_up(self):
        self.note("start")
        if not self.case.isdisjoint({"clock-back", "clock-forward"}):
            self.set_clock(0)
            self.environment |= wrong_clock(FAKETIME_TIMESTAMP_FILE=str(self.folder / "clock"), FAKETIME_NO_CACHE="1")
        for name in ("a", "b") if "one-store" not in self.case else ("a",):
            self.add_store(name)
        first, *others = self.chosen(NAMES)
        self.receivers = {first: self.chosen(RECEIVERS)(self, first)}
        self.receivers |= {name: HttpReceiver(self, name) for name in others}
        self.relays = [Relay(self, "relay-1", False)]
        if "one-relay" not in self.case:
            self.relays.append(Relay(self, "relay-2", "unlike-relays" in self.case))
        self.writer = Producer(self, self.stores[0], "incident")
        if "no-source" not in self.case:
            publisher, reader = (Publisher, Reader) if "source" in self.case else (LogWriter, LogReader)
            self.publishers = [publisher(self, store) for store in self.stores]
            self.readers = [reader(self, self.publishers)]

    def add_store(self, name):
        is_second_filter = bool(self.stores) and "two-filters" in self.case
        if is_second_filter:
            database = self.stores[0].database
        else:
            database = self.chosen(ON_SERVERS)(self.server) if self.server else Sqlite(self.folder / f"{name}.db")
            self.stack.callback(database.close)
        store = Store(name, self.case, self.folder, database)
        self.stores.append(store)
        if store.existing and not is_second_filter:
            store.create_existing_table()
        self.ask(store, "init", *(["--preset", "device"] if {"device", "new-store"} <= self.case else []))
        self.set_rules(store)
        if self.findings:
            raise Abandoned
        if "zmq-pub" in self.case and not store.is_file:
            store.execute([database.replay_index])
        if not store.is_file:
            self.grant_what_doctor_names(store)
        if "snowflake" in self.case and not store.is_file:  # A report keeps its transaction open throughout.
            self.stack.enter_context(closing(database.connect())).cursor().execute(database.take_snapshot)
        style = next(style for style in STYLES if style in self.case)
        self.producers += [Producer(self, store, "high", style), Producer(self, store, "low", style)]
        if "unbounded" not in self.case:  # Plain SQL passes every bound.
            self.producers.append(Producer(self, store, "buffer", "put"))

    def grant_what_doctor_names(self, store):
        store.use_new_account()
        names = ["rights", "trigger-rights"]
        writes = "no-source" not in self.case or self.case & {"put", "stopped-put", "outage"} or self.options.minutes
        if writes or {"retention", "older-store"} <= self.case:  # `doctor` can't know a relay's flags.
            names.append("more-rights")
        store.execute(grants_of(map(json.loads, self.command(store, "doctor").stdout.splitlines()), names))

    def set_rules(self, store):
        """The trial's sizes and times replace those of a new store. An older one has no rules."""
        # The events' limit of attempts is the policy's, so that they are treated as those that set none.
        rules = {"batch": f"2..{BATCH}", "retry": f"{RETRY};attempts={ATTEMPTS}"}
        rules |= retention_of(self.case, store)
        if "claims" in self.case:
            rules["write-once"] = "no"
        if "older-store" in self.case:
            rules = {"preset": ""}
        done = self.command(store, "rules", *(f"{name}={value}" for name, value in rules.items()))
        if done.returncode:
            self.complain("process", f"rules ended with {done.returncode}: {done.stderr.strip()}")

    def write_backlog(self):
        """The largest ids are there before the subscription. No relay runs yet, and `check` has to tell."""
        for store in self.stores:
            high, low, *buffers = [producer for producer in self.producers if producer.store is store]
            if "route" in self.receivers:
                route = Destination(store.name, "route", acknowledges="zmq-pub" not in self.case)
                self.ledger.destinations.append(route)
            high.commit(high.new_events(3))
            if "long" in self.case and not store.is_file:
                low.commit(low.new_events(2), meanwhile=lambda store=store: self.subscribe(store, "all"))
            else:
                self.subscribe(store, "all")
            for producer in (low, high, low):
                producer.commit(producer.new_events(BATCH))
            for producer in buffers:
                self.overfill(producer)
        for publisher in self.publishers:
            publisher.publish(BATCH)
        self.probe_soon()

    def overfill(self, producer):
        producer.write_put(MAX_EVENTS)
        pending = self.ask(producer.store, "stats")["by_status"]["pending"]
        if "max-bytes" not in self.case and pending > MAX_EVENTS:
            self.complain("bound", f"{producer.store.name} has {pending} pending events with max_events={MAX_EVENTS}")

    def start_work(self):
        self.start_relays(self.relays)
        if "route" not in self.receivers:  # What is older than "all" goes there now. An earlier release may skip it.
            times = {"adding": -math.inf} | ({} if self.options.previous else {"added": -math.inf})
            self.ledger.destinations[:] = [replace(one, **times) for one in self.ledger.destinations]
        for reader in self.readers:
            reader.start()
        self.stack.callback(self.stop_producers)
        self.writing = [self.spawn(producer.run, self.stop_writing) for producer in self.producers + self.publishers]
        self.pass_time(0.4)
        for store in self.stores:
            # A route can be paused only when a relay has made it known.
            self.until(lambda store=store: self.ask(store, "stats").get("routes"), PATIENCE, 0.3)
            self.subscribe(store, "late", "PAID")

    def suffer(self):
        for reader in self.readers:  # Few incidents kill, and every store and table has to take a message twice.
            reader.crash()
        if not self.options.minutes:
            self.chosen(INCIDENTS)(self)
            return
        names = [name for name in INCIDENTS if name not in NOT_IN_LONG_RUNS and fits(name, self.case)]
        end = time.monotonic() + 60 * self.options.minutes
        while time.monotonic() < end and not self.findings and not self.ledger.deadlines:
            INCIDENTS[self.chance.choice(names)](self)
            self.await_delivery("after an incident", self.write(1))
        self.findings += [audit.Finding("growth", text) for text in self.gauges.growth()]

    def finish(self):
        """Nothing is restarted, drained or written until all has arrived. Then an idle relay meets the smallest id."""
        self.pass_time(0.5)
        self.stop_producers()
        if self.await_delivery("after the last commit") and self.await_counts():
            self.pass_time(IDLE)
            self.await_delivery("from an idle relay", self.write(1))
            self.await_counts()
        self.until(lambda: all(reader.has_caught_up() for reader in self.readers), self.patience())
        self.probe()
        for process in self.processes:
            process.watch()
            process.stop()
            if denial := re.search(".*(command|permission) denied.*", process.log.read_text(errors="replace")):
                self.complain("process", f"{process.name} lacks a right that doctor has not named: {denial[0]}")
        self.ledger.rows = {publisher.store.name: publisher.store.numbers() for publisher in self.publishers}
        self.collect()
        self.read_stats()
        for store in self.stores:
            if (done := self.command(store, "doctor")).returncode > 1:
                errors = [line for line in done.stdout.splitlines() if '"error"' in line]
                self.complain("process", f"doctor ended with {done.returncode}: {errors} {done.stderr}")

    # --- what producers and receivers call

    def note(self, text):
        self.ledger.notes.append((time.monotonic(), text))

    def complain(self, check, text):
        self.findings.append(audit.Finding(check, text))

    def command(self, store, *words, timeout=PATIENCE, **arguments):
        config = store.owners_config if words[0] in ("backup", "restore") else store.config
        return subprocess.run([self.options.waybill, *map(str, words), "--config", config, "--json"],
                              cwd=self.folder, env=self.environment, capture_output=True, text=True, timeout=timeout,
                              check=False, start_new_session=True, **arguments)

    def arrive(self, name, deliveries, acknowledged=True):
        arrivals = []
        for delivery in deliveries:
            number, event = delivery["id"], self.ledger.events.get(delivery["id"])
            intact = event and event.is_intact(delivery)
            if delivery["type"] in (PAUSED, RESUMED):  # The check "outage" judges their content.
                number, intact = announcement_number(delivery["type"], delivery["data"].get("paused_at")), True
                self.ledger.announcements.append(delivery)
            arrivals.append(Arrival(time.monotonic(), acknowledged, bool(intact)))
            self.ledger.arrivals[number, name].append(arrivals[-1])
        for hook in self.hooks[:]:
            hook(event)
        return arrivals

    # --- what incidents are made of

    def chosen(self, table):
        """The entry for this case's value of a factor."""
        return next(entry for value, entry in table.items() if value in self.case)

    def spawn(self, function, *arguments):
        def guarded():
            try:
                function(*arguments)
            except Exception:
                self.complain("trial", traceback.format_exc())

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def ask(self, store, *words, may_fail=False):
        if words[0] != "stats":
            self.note(f"waybill {' '.join(map(str, words[:4]))} on {store.name}")
        start = time.monotonic()
        done = self.command(store, *words)
        self.allow_for_overload(start, self.lease / 2)
        if done.returncode and not may_fail:
            self.complain("process", f"{' '.join(map(str, words))} ended with {done.returncode}: {done.stderr.strip()}")
        return json.loads(done.stdout or "{}")

    def subscribe(self, store, name, event_type=None):
        if name in self.receivers:
            start = time.monotonic()
            self.ask(store, "subscriptions", "add", name, "--to", self.receivers[name].url, "--attempts", ATTEMPTS,
                     "--retry", RETRY, "--breaker", BREAKER, *(["--type", event_type] if event_type else []))
            self.ledger.destinations.append(Destination(store.name, name, event_type, start, time.monotonic()))

    def destination(self, name, store=None):
        """By default that of the first store, which is the one that most incidents concern."""
        wanted = (store or self.stores[0]).name, name
        return next(one for one in self.ledger.destinations if (one.store, one.name) == wanted)

    def write(self, count):
        return self.writer.commit(self.writer.new_aggregates(count))

    def victim(self):
        """The first relay of a long run lives throughout, so that it shows whether it grows."""
        return self.relays[-1] if self.options.minutes else self.chance.choice(self.relays)

    def start_relays(self, relays):
        for relay in relays:
            relay.start()
        self.await_relays(relays)
        self.note(f"started: {', '.join(relay.name for relay in relays)}")

    def await_relays(self, relays):
        if not self.until(lambda: all(relay.is_up() for relay in relays), PATIENCE):
            self.complain("process", f"a relay has not started within {PATIENCE} s")

    def stop_producers(self):
        self.stop_writing.set()
        for thread in self.writing:
            thread.join()

    @contextmanager
    def producers_held(self):
        with ExitStack() as stack:
            for producer in self.producers + self.publishers:
                stack.enter_context(producer.lock)
            yield

    @contextmanager
    def cause(self, what, relays=1, limit=None):
        self.note(what)
        start = time.monotonic()
        yield
        self.add_cause(what, start, relays, limit)

    def add_cause(self, what, start, relays, limit=None):
        """Each of so many relays may repeat what it had under way from then to now: two batches of each worker."""
        limit = limit or 2 * BATCH * (1 if "one-worker" in self.case and "unlike-relays" not in self.case else WORKERS)
        self.ledger.causes += [Cause(what, start - self.lease, time.monotonic() + self.lease, limit)] * relays

    def allow_for_overload(self, start, seconds):
        """When a short command takes so long, machine or server stall, and relays may lose short leases too."""
        if self.loses_leases and time.monotonic() - start > seconds:
            self.add_cause("the machine is overloaded", start, len(self.relays))

    def at_next_arrival(self, action, store=None):
        """Acts when it hurts most: a receiver has an event, and the relay does not know yet."""
        first, done = threading.Lock(), threading.Event()

        def hook(event):
            if (not store or event.store == store.name) and first.acquire(blocking=False):
                try:
                    action(event)
                finally:
                    done.set()

        self.hooks.append(hook)
        if not done.wait(1):
            hook(next(event for event in list(self.ledger.events.values()) if event.store == self.stores[0].name))
        done.wait()
        self.hooks.remove(hook)

    def set_clock(self, seconds):
        (self.folder / "clock.next").write_text(f"{seconds:+}\n")
        (self.folder / "clock.next").replace(self.folder / "clock")
        self.note(f"the clock is set to {seconds:+} s")
        if seconds < 0 and self.stores[0].is_file:
            self.ledger.stepped_back = time.monotonic()
        for store in self.stores:
            store.clock_offset = seconds if store.is_file else 0

    # --- waiting and looking

    def until(self, condition, seconds, interval=0.05):
        """Polls, and meanwhile watches the processes and asks the views. Returns whether the condition came true."""
        def look_around():
            if self.interrupted.is_set():
                raise InterruptedError
            for process in self.processes:
                process.watch()
            if time.monotonic() > self.next_look:
                self.probe()
                self.measure()
            time.sleep(interval)

        try:
            eventually(condition, seconds=seconds, step=look_around)
        except WaitedInVain:
            return False
        return True

    def pass_time(self, seconds):
        self.until(lambda: False, seconds)

    def patience(self):
        """A stale lease restarts once after a step of the clock, and a partition's may be waited for in addition."""
        backoff = LONGEST_BACKOFF if self.readers and "reject" in self.case else 0
        return self.slack + backoff + (2 * self.lease if self.loses_leases else 0)

    def await_delivery(self, circumstance, events=None, destinations=None):
        """A backlog may take three times the patience, but only as long as some of it arrives."""
        deliveries = [one for one in self.ledger.owed(events, destinations) if not self.ledger.arrivals_of(*one)]
        delay = max([0, *(event.due - time.monotonic() for event, _ in deliveries)])

        def has_arrived():
            if self.ledger.may_drop:
                self.read_stats()
            return not self.ledger.missing(deliveries)

        for seconds in (self.patience() + delay, self.slack, self.slack):
            if self.until(has_arrived, seconds, 0.3 if self.ledger.may_drop else 0.05):
                return True
            if self.ledger.missing(deliveries, time.monotonic() - 2) == self.ledger.missing(deliveries):
                break
        self.ledger.deadlines.append(Deadline(deliveries, time.monotonic(), circumstance))
        return False

    def await_counts(self):
        def add_up():
            self.read_stats()
            self.collect()
            return not any(audit.counts_add_up(self.ledger))

        if self.until(add_up, self.patience(), 0.3):
            return True
        # A relay that stops may yet settle them, and that would be a nudge.
        self.findings += [audit.Finding("counts", f"while the relays run, {text}")
                          for text, _ in audit.counts_add_up(self.ledger)]
        return False

    def read_stats(self):
        for store in self.stores:
            self.ledger.stats[store.name] = self.ask(store, "stats")

    def collect(self):
        for receiver in self.receivers.values():
            receiver.collect()

    def probe(self):
        for store in self.stores:
            start = time.monotonic()
            done = self.command(store, "check", "--age-warn", f"{AGE_WARN * 1000:.0f}ms")
            self.collect()
            self.ledger.probes.append(Probe(store.name, start, time.monotonic(), AGE_WARN, done.returncode == 0,
                                            done.stdout.strip()))
            self.allow_for_overload(start, self.lease / 5)
        self.inquire()
        self.next_look = time.monotonic() + 1.5

    def inquire(self):
        """Asks `show` about the delivery that has waited longest, of those whose destination has got nothing lately."""
        ledger, start = self.ledger, time.monotonic()
        busy = {name for (_, name), arrivals in ledger.arrivals.copy().items()
                if arrivals and arrivals[-1].time > start - STANDSTILL}
        waiting = [(event, destination) for event, destination in ledger.missing(ledger.owed())
                   if destination.acknowledges and destination.name not in busy and event.deleted is None
                   and event.committed < start - STANDSTILL]
        if not waiting or ledger.may_drop:
            return
        event, destination = min(waiting, key=lambda delivery: delivery[0].committed)
        done = self.command(next(store for store in self.stores if store.name == event.store), "show", event.number)
        self.collect()
        if done.returncode == 0:  # A source may not have stored the event yet, and an incident may cut the store off.
            wanted = None if destination.is_route else destination.name
            kinds = [one["kind"] for one in json.loads(done.stdout).get("reasons", [])
                     if one.get("subscription") == wanted]
            ledger.inquiries.append(Inquiry(event, destination, start, time.monotonic(), kinds))

    def probe_soon(self):
        """Asks `check` as soon as it has to warn of what waits now."""
        self.next_look = time.monotonic() + 1.5
        self.pass_time(AGE_WARN + 0.1)
        self.probe()

    def measure(self):
        if self.options.minutes and self.relays[0].process:
            self.gauges.add(use_of(self.relays[0].process.pid) | self.stores[0].sizes())
