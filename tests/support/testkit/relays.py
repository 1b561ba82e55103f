"""The relays of a trial, as processes that can be killed and started again."""

import json
import os
import select
import socket
import subprocess
from pathlib import Path

from .commands import WAYBILL, waybill
from .connections import sql
from .judge import Judge
from .waiting import PATIENCE, eventually

UNFINISHED = "SELECT id FROM biz_outbox_event WHERE publish_status IN (0, 1, 3) AND deleted = 0 LIMIT 1"


class Relays:
    """All append to one file in the folder, which so has the order of their deliveries. Thread-confined.

    `parse(line)` makes a Delivery of each line for the `judge`. Those that still run are killed when the stack ends.
    """

    def __init__(self, stack, folder, parse):
        folder.mkdir(exist_ok=True)
        self.folder, self.deliveries, self.judge, self.processes = folder, folder / "deliveries", Judge(), []
        self._parse, self._logs, self._rest = parse, {}, b""
        self._output = stack.enter_context(self.deliveries.open("ab"))
        self._reader = stack.enter_context(self.deliveries.open("rb"))
        stack.callback(self.kill_all)

    def start(self, store, *flags, order="aggregate", to="stdout:?format=payload", log="relays.log"):
        route = ("--to", to) if to else ()
        self._launch([WAYBILL, "relay", "--store", store, *route, "--order", order, *flags], self.folder / log)

    def _launch(self, words, log, **environment):
        with log.open("ab") as errors:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=self._output, stderr=errors,
                                       env={**os.environ, **environment})
        self.processes.append(process)
        self._logs[process] = log

    def kill(self, process):
        self.processes.remove(process)
        process.kill()
        process.wait()

    def kill_all(self):
        for process in self.processes[:]:
            self.kill(process)

    def restart(self, process):
        """Kills it, starts it again at once, and waits until it is ready.

        A relay outlasts the loss of its database only from then on: a start without the database fails.
        """
        self._check_running()
        self.kill(process)
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind("")  # the kernel chooses an abstract address
            self._launch(process.args, self._logs[process], NOTIFY_SOCKET="@" + manager.getsockname()[1:].decode())
            self.wait_until("a relay's start", lambda: select.select([manager], [], [], 0)[0])
            assert manager.recv(100) == b"READY=1"

    def stop(self):
        """Ends all by SIGTERM, and returns their exit statuses. The judge then has all that they delivered."""
        for process in self.processes:
            # The other relays may have delivered the rest while a restarted one was still being loaded.
            eventually(lambda one=process: one.poll() is not None or _handles_sigterm(one), "a relay's start")
            process.terminate()
        statuses = [process.wait(2 * PATIENCE) for process in self.processes]
        self.processes = []
        self.delivered()
        return statuses

    def logged(self):
        return "".join(log.read_text(errors="replace") for log in sorted(set(self._logs.values())))

    def delivered(self):
        """Gives the judge what is new, and returns the number of different events. Fails if a relay has ended."""
        self._check_running()
        *lines, self._rest = (self._rest + self._reader.read()).split(b"\n")
        for line in lines:
            self.judge.add(self._parse(line))
        return len(self.judge.seen)

    def _check_running(self):
        for process in self.processes:
            if process.poll() is not None:
                log = self._logs[process].read_text(errors="replace")
                raise AssertionError(f"a relay has ended by itself, with status {process.returncode}:\n{log[-3000:]}")

    def await_start(self, url, count):
        """Call it before a server is killed: a relay ends if it loses its database while it starts."""
        self.wait_until(f"{count} relays to start",
                        lambda: len(json.loads(waybill("who", url, "--json").stdout)["relays"]) == count)

    def wait_until(self, what, condition):
        """Fails at once if a relay ends, and shows their log if the time runs out."""
        eventually(lambda: self.delivered() >= 0 and condition(),
                   lambda: f"{what}. The relays' log ends with:\n{self.logged()[-3000:]}")

    def await_count(self, count):
        """Waits for so many different events, however slow the machine is, as long as new ones arrive."""
        while (before := self.delivered()) < count:
            self.wait_until(f"{count - before} more events", lambda before=before: len(self.judge.seen) > before)

    def await_settlement(self, url):
        self.wait_until("the last settlement", lambda: not sql(url, UNFINISHED))


def _handles_sigterm(process):
    """A relay blocks the signal before it starts its first thread."""
    return len(list(Path(f"/proc/{process.pid}/task").iterdir())) > 1
