"""One process of the relay, and its three pipes."""

import io
import json
import logging
import os
import signal
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from queue import SimpleQueue
from typing import Any

from .._errors import WaybillError
from .._program import cannot_start

_LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warning": logging.WARNING}
_QUOTED_ERRORS = 20

_processes: set[Any] = set()
# A fork waits for this lock, so that it inherits no pipes but those of `_processes`.
_spawning = threading.RLock()


def _disown_relays() -> None:
    """Closes a forked child's copies of the pipes, which would hide the end of the service from its relay."""
    global _spawning
    _spawning = threading.RLock()
    while _processes:
        process = _processes.pop()
        process.returncode = 0  # Popen would otherwise warn that nobody has waited for it.
        for pipe in (process.stdin, process.stdout, process.stderr):
            pipe.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=lambda: _spawning.acquire(), after_in_parent=lambda: _spawning.release(),
                        after_in_child=_disown_relays)


def start_thread(name: str, work: Callable[[], None]) -> threading.Thread:
    """Starts a thread that does not keep the service from exiting."""
    thread = threading.Thread(target=work, name=f"waybill-{name}", daemon=True)
    thread.start()
    return thread


@dataclass(frozen=True)
class Launch:
    """How a relay is started. It is fixed at the first start, so that a restart serves the same store."""

    command: list[str]
    directory: str
    environment: Mapping[str, str] = field(repr=False)
    start_message: Mapping[str, object] = field(repr=False)


class Relay:
    """One thread reads the messages and then closes the relay. Any thread or signal handler may send and kill."""

    def __init__(self, launch: Launch, logger: logging.Logger) -> None:
        self._logger = logger
        self._errors: deque[str] = deque(maxlen=_QUOTED_ERRORS)
        self._outgoing: SimpleQueue[bytes] = SimpleQueue()
        self._threads: list[threading.Thread] = []
        self.send("start", **launch.start_message)
        with _spawning:
            try:
                # A buffered pipe has a lock, which a forked child could inherit in the locked state.
                self._process: Any = subprocess.Popen(
                    launch.command, env=launch.environment, bufsize=0, process_group=0,
                    cwd=launch.directory if os.path.isdir(launch.directory) else None,
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            except OSError as error:
                raise cannot_start(launch.command[0], error) from None
            _processes.add(self._process)

    def send(self, kind: str, **members: object) -> None:
        """Never waits. A message to a relay that has ended is dropped."""
        self._outgoing.put(json.dumps({"kind": kind, **members}).encode() + b"\n")

    def messages(self) -> Iterator[tuple[dict[str, Any], bytes]]:
        """Yields each whole message with the bytes that follow it, until the relay ends."""
        self._threads.append(start_thread("input", self._write_input))
        self._threads.append(start_thread("log", self._forward_log))
        with io.BufferedReader(self._process.stdout, 65536) as output:
            while (line := output.readline()).endswith(b"\n"):
                try:
                    message = json.loads(line)
                    size = message["bytes"] if message["kind"] == "call" else 0
                except (ValueError, KeyError, TypeError):
                    raise WaybillError("waybill relay wrote a line that is no message of its protocol") from None
                data = output.read(size)
                if len(data) == size:
                    yield message, data

    def kill(self) -> None:
        if self._process.returncode is None:
            # The program may be a script that has the relay as its child.
            with suppress(OSError):
                os.killpg(self._process.pid, signal.SIGKILL)

    def has_succeeded(self) -> bool:
        return bool(self._process.returncode == 0)

    def close(self) -> str:
        """Waits for the end of the process, and describes it."""
        self._outgoing.put(b"")
        for thread in self._threads:
            thread.join()
        status = self._process.wait()
        _processes.discard(self._process)
        end = f"was killed by signal {-status}" if status < 0 else f"ended with status {status}"
        return "\n".join([f"waybill relay {end}", *self._errors])

    def _write_input(self) -> None:
        # A write to a dead relay would otherwise kill a service that has restored the default action of SIGPIPE.
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGPIPE})
        with suppress(OSError), self._process.stdin as pipe:
            while line := self._outgoing.get():
                while line:
                    line = line[pipe.write(line):]

    def _forward_log(self) -> None:
        with io.BufferedReader(self._process.stderr) as log:
            for line in log:
                text = line.decode(errors="replace").rstrip()
                try:
                    record = json.loads(text)
                    level, text = _LEVELS.get(record["level"], logging.ERROR), str(record["message"])
                except (ValueError, KeyError, TypeError):
                    level = logging.ERROR
                if level == logging.ERROR:
                    self._errors.append(text)
                self._logger.log(level, "%s", text)
