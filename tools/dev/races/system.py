"""Processes: running them, waiting for them, and what they use."""

import contextlib
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[2]
PATIENCE_SECONDS = 120  # for a step that makes no progress

Command = Sequence[str | Path]


class Failure(Exception):
    """Ends a run, or the race, with a message instead of a traceback."""


def say(text: str) -> None:
    print(f"tools/race: {text}", file=sys.stderr, flush=True)


def run(*command: str | Path, patience: float | None = None) -> str:
    """Returns what the command has printed."""
    try:
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=patience)
    except subprocess.TimeoutExpired as late:
        raise Failure(str(late)) from None
    if done.returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} failed:\n{(done.stdout + done.stderr)[-3000:]}")
    return done.stdout.strip()


def run_aloud(*command: str | Path) -> None:
    """For what may take minutes or ask for a password. It runs in the root of the source tree."""
    if subprocess.run(command, cwd=TOOLS.parent, stdout=sys.stderr).returncode != 0:
        raise Failure(f"{' '.join(map(str, command))} failed")


@contextlib.contextmanager
def private_server(tool: str, folder: Path, *start: str | Path) -> Iterator[None]:
    """A server of one of the tools `*-server`. Its data are not needed afterwards, so it is killed."""
    try:
        run(TOOLS / tool, "start", *start)
        yield
    finally:
        subprocess.run([TOOLS / tool, "kill", folder], capture_output=True)


def cpu_seconds(pid: int) -> float:
    """Of a process and its children, those that have ended included: PostgreSQL has one for each session."""
    ticks = 0
    for name in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{name}/stat", "rb") as stat:
            fields = stat.read().rsplit(b")", 1)[-1].split()  # proc(5), from the state on
            if fields and pid in (int(name), int(fields[1])):
                ticks += sum(map(int, fields[11:15]))
    return ticks / os.sysconf("SC_CLK_TCK")


def await_quiet(*pids: int) -> None:
    """Waits until the processes together use less than a fifth of a core, but for five seconds at most."""
    step = 0.25
    used = sum(map(cpu_seconds, pids))
    for _ in range(20):
        time.sleep(step)
        earlier, used = used, sum(map(cpu_seconds, pids))
        if used - earlier < step / 5:
            break


class Relay:
    """A contender's process. It is killed at the end of its `with`, where a failure also gets the end of its log."""

    def __init__(self, command: Command, log: Path) -> None:
        self._log = log
        with log.open("w") as output:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.pid = self._process.pid

    def __enter__(self) -> "Relay":
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        self._process.kill()
        self._process.wait()
        if isinstance(error, Failure):
            raise Failure(f"{error}. The end of its log:\n{self._log.read_text(errors='replace')[-3000:]}") from None

    def check_alive(self) -> None:
        if self._process.poll() is not None:
            raise Failure(f"the relay has ended with status {self._process.returncode}")

    def stop(self) -> None:
        """Lets it save its position."""
        self._process.terminate()
        try:
            self._process.wait(PATIENCE_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failure("the relay does not stop") from None

    def peak_mib(self) -> float:
        self.check_alive()
        status = dict(line.split(":", 1) for line in Path(f"/proc/{self.pid}/status").read_text().splitlines())
        return int(status["VmHWM"].removesuffix("kB")) / 1024
