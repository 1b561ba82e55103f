"""The processes that run throughout a case: relays, and subscribers of ZeroMQ."""

import json
import math
import os
import signal
import subprocess
import threading
from pathlib import Path

from tests.trials.soak.factors import HEALTH
from tests.support.testkit import PATIENCE, SLOWNESS, Receiver, Reply, WaitedInVain, eventually  # noqa: F401

BATCH = 5
WORKERS = 3
EMBEDDED = "waybill_embedded_relay"  # It is built beside the command.
RETRY, BREAKER = "100ms,300ms", "100ms,500ms"
# A relay takes up to a second to note a delivery, and a subscriber of ZeroMQ as long to connect. Neither is an outage.
PAUSE_AFTER = math.ceil(2 * max(1, SLOWNESS))


class Abandoned(Exception):
    """The case cannot go on, for a reason that is among its findings."""


def retention_of(case, store):
    if "retention" not in case:
        return {}
    if "write-once" in case:
        return {"purge-after": "1s"}  # The one write is then the DELETE.
    return {"purge-after": "1500ms"} | ({} if store.existing else {"archive-after": "300ms"})


class Process:
    """Runs until it is told to end. All its lives append to one log and one output."""

    def __init__(self, trial, name, words, output):
        self.trial, self.name, self.words, self.output = trial, name, words, output
        self.log = trial.folder / f"{name}.log"
        self.program, self.process, self.old_threads = trial.options.waybill, None, set()
        trial.processes.append(self)
        trial.stack.callback(self.kill)

    def start(self, **streams):
        with self.log.open("ab") as log, self.output.open("ab") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": log} | streams
            self.process = subprocess.Popen([self.program, *map(str, self.words)], cwd=self.trial.folder,
                                            env=self.trial.environment, start_new_session=True, **streams)

    def signal(self, number):
        if self.process:
            self.process.send_signal(number)

    def kill(self):
        process, self.process = self.process, None
        if process:
            process.kill()
            process.wait()

    def stop(self):
        process, self.process = self.process, None
        if not process:
            return
        process.send_signal(signal.SIGTERM)
        try:
            if process.wait(PATIENCE) != 0:
                self.complain(f"ended with {process.returncode} when told to stop")
        except subprocess.TimeoutExpired:
            self.complain(f"still runs {PATIENCE} s after SIGTERM")
            process.kill()
            process.wait()

    def threads(self):
        try:
            return set(os.listdir(f"/proc/{self.process.pid}/task")) - {str(self.process.pid)}
        except (OSError, AttributeError):
            return set()

    def is_up(self):
        """A relay logs no start. But it prepares for signals before it has threads, and a reload replaces those."""
        threads = self.threads()
        return not self.process or (threads and threads.isdisjoint(self.old_threads))

    def watch(self):
        process = self.process
        if process and process.poll() is not None and process is self.process:
            self.complain(f"ended by itself with {process.returncode}")
            raise Abandoned

    def complain(self, text):
        last = self.log.read_text(errors="replace").splitlines()[-1:]
        self.trial.complain("process", ": ".join([f"{self.name} {text}", *last]))


class Relay(Process):
    """An unlike relay has the opposite of each option in which relays may differ. In an embedded case, the first relay
    is a program that runs a RelayService, and a second one is the command. In a mixed case, the second is older."""

    def __init__(self, trial, name, is_unlike):
        super().__init__(trial, name, ["relay", "--config", f"{name}.toml"], trial.folder / "stdout.ndjson")
        self.is_unlike = is_unlike
        # A subscription sets delayed events aside a batch at a time, and this incident has more than a thousand.
        self.batch, self.has_idle_route = 100 if "buried-fault" in trial.case else BATCH, False
        self.is_embedded = "embedded" in trial.case and not trial.relays
        if self.is_embedded:
            self.program = Path(self.program).with_name(EMBEDDED)
        elif "handlers" in trial.case:
            self.words.append("--handlers")
        elif trial.options.previous and trial.relays:
            self.program = trial.options.previous
        self.set_up()

    def start(self):
        if "handlers" in self.trial.case:
            super().start(stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            threading.Thread(target=self.trial.receivers["route"].serve, args=[self.process], daemon=True).start()
        else:
            super().start()

    def is_up(self):
        """The thread that reads a service's messages starts before the relay is prepared for signals."""
        return super().is_up() and ("handlers" not in self.trial.case or len(self.threads()) != 1)

    def set_up(self):
        if self.is_embedded:
            self.words = self.arguments()
        else:
            self.configure(self.batch)

    def has(self, value):
        return (value in self.trial.case) != self.is_unlike

    def settings(self, batch):
        trial = self.trial
        # Order holds only if all relays keep it. Where none is asked for, one may keep it all the same.
        # The views warn of such a pair, so it can't be in a case that judges them.
        is_ordered = "ordered" in trial.case or (self.is_unlike and trial.case.isdisjoint(HEALTH.split()))
        settings = {"batch": batch, "overlap": self.has("overlap"), "partitions": self.has("partitions"),
                    "retry": RETRY,
                    "workers": WORKERS if self.has("workers") else 1, "lease": f"{trial.lease * 1000:.0f}ms",
                    "poll": "200ms", "recovery": "200ms",
                    "allow-destination": [receiver.allowed for receiver in trial.receivers.values()]}
        if not is_ordered or trial.options.previous:  # An earlier release may keep no order by itself.
            settings["order"] = "aggregate" if is_ordered else "none"
        # A write-once relay claims as usual beside one that claims, so the two differ only in the incident `reroute`.
        if "write-once" in trial.case:
            settings["write-once"] = True
        if "retention" in trial.case and not self.is_unlike:
            settings |= retention_of(trial.case, trial.stores[0]) | {"upkeep-every": "1s"}
        if "new-store" in trial.case:
            # The store has these. An unlike relay asks for no order, which it must keep all the same.
            ruled = {"order", "retry", "write-once", "purge-after", "archive-after"}
            ruled |= {"batch"} if batch == BATCH else set()
            settings = {key: value for key, value in settings.items() if key not in ruled}
            settings |= {"order": "none"} if self.is_unlike else {}
        return settings

    def arguments(self):
        stores, receivers = self.trial.stores, self.trial.receivers
        pairs = [(key, one) for key, value in self.settings(self.batch).items()
                 for one in (value if isinstance(value, list) else [value])]
        for store in stores:
            pairs += [("name", store.name if len(stores) > 1 else ""), ("store", store.url)]
        if "route" in receivers:
            pairs += [("to", receivers["route"].url), ("breaker", BREAKER)]
            pairs += [("pause_after", f"{PAUSE_AFTER}s")] if "outage" in self.trial.case else []
        if self.has_idle_route:
            pairs += [("to", "exec:true"), ("match", "idle.*")]
        return [f"{key}={value}" for key, value in pairs]

    def configure(self, batch):
        self.batch = batch
        stores, receivers = self.trial.stores, self.trial.receivers
        text = stores[0].config.read_text() if len(stores) == 1 else "".join(store.section() for store in stores)
        text += "[relay]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in self.settings(batch).items())
        if "route" in receivers:
            text += f'[[route]]\nto = {json.dumps(receivers["route"].url)}\nbreaker = "{BREAKER}"\n'
            text += f'pause_after = "{PAUSE_AFTER}s"\n' if "outage" in self.trial.case else ""
        if self.has_idle_route:
            text += '[[route]]\nmatch = "idle.*"\nto = "exec:true"\n'
        path = self.trial.folder / f"{self.name}.toml"
        path.touch(mode=0o600)
        path.write_text(text)

    def reload(self):
        self.old_threads = self.threads()
        self.configure(BATCH - 1 if self.batch == BATCH else BATCH)
        self.signal(signal.SIGHUP)
