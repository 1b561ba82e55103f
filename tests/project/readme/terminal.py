"""The reader's terminals: processes that share a working directory and exported variables."""

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path


class Process:
    """Writes to a file, not a pipe, which what it leaves running in the background would keep open."""

    def __init__(self, popen: subprocess.Popen[bytes], output: Path) -> None:
        self._popen, self._output = popen, output

    @property
    def status(self) -> int | None:
        return self._popen.poll()

    def output(self) -> str:
        """While the process runs, only its complete lines."""
        has_ended = self.status is not None
        text = self._output.read_text(encoding="utf-8", errors="replace")
        return text if has_ended else text[:text.rfind("\n") + 1]

    def wait(self, seconds: float) -> bool:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._popen.wait(seconds)
        return self.status is not None

    def send(self, number: signal.Signals) -> None:
        """To its children too, as a terminal does."""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._popen.pid, number)

    def end(self) -> None:
        self.send(signal.SIGKILL)
        self._popen.wait()


class Terminal:
    """Starts in an empty folder. When the stack ends, so does all that was started."""

    def __init__(self, stack: contextlib.ExitStack, environment: dict[str, str]) -> None:
        def new_folder() -> Path:
            return Path(stack.enter_context(
                tempfile.TemporaryDirectory(prefix="waybill-readme.", ignore_cleanup_errors=True)))

        self.folder, self._private, self._stack, self._count = new_folder(), new_folder(), stack, 0
        # On a real terminal, Python prints each line at once and curl shows no progress meter.
        (self._private / ".curlrc").write_text("no-progress-meter\n")
        self._environment = environment | {"PYTHONUNBUFFERED": "1", "CURL_HOME": str(self._private)}
        self._state = self._private / "state"
        # On a loaded machine a relay holds SQLite's lock for longer than a reader would ever notice.
        if sqlite := shutil.which("sqlite3"):
            (self._private / "sqlite3").write_text(f'#!/bin/sh\nexec {sqlite} -cmd ".timeout 600000" "$@"\n')
            (self._private / "sqlite3").chmod(0o700)
            self._environment["PATH"] = f"{self._private}{os.pathsep}{environment['PATH']}"

    def start(self, words: list[str], stdin: str = "") -> Process:
        self._count += 1
        given, output = self._private / f"{self._count}.in", self._private / f"{self._count}.out"
        given.write_text(stdin, encoding="utf-8")
        with open(given if stdin else os.devnull, "rb") as source, output.open("ab") as sink:
            process = Process(subprocess.Popen(words, cwd=self.folder, env=self._environment, stdin=source,
                                               stdout=sink, stderr=sink, process_group=0), output)
        self._stack.callback(process.end)
        return process

    def shell(self, script: str, *options: str) -> list[str]:
        """The words that run a script, and leave its directory and variables for `adopt_state`."""
        return ["bash", *options, "-c", f"{script}\n/usr/bin/env -0 >{shlex.quote(str(self._state))}"]

    def adopt_state(self) -> None:
        if self._state.exists():
            entries = (os.fsdecode(entry).partition("=") for entry in self._state.read_bytes().split(b"\0") if entry)
            self._environment = {name: value for name, _, value in entries if name not in ("_", "SHLVL")}
            self.folder = Path(self._environment["PWD"])
            self._state.unlink()
