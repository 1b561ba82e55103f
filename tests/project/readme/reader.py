"""Does what a page says, and checks that it sees what the page shows."""

import os
import signal
import sys
from collections.abc import Callable
from dataclasses import dataclass

from tests.project.readme.addresses import Addresses
from tests.project.readme.blocks import Block, Fault
from tests.project.readme.comparison import first_difference, matches, matching_start, tidy
from tests.project.readme.terminal import Process, Terminal
from tests.project.readme.transcripts import Step
from tests.support.testkit import PATIENCE, WaitedInVain, eventually

OUTPUT_PATIENCE = float(os.environ.get("WAYBILL_README_PATIENCE") or PATIENCE)


@dataclass
class Running:
    step: Step
    process: Process
    seen: int = 0  # how many of its lines the page has passed


def _wait_for(condition: Callable[[], bool]) -> bool:
    try:
        return bool(eventually(condition, seconds=OUTPUT_PATIENCE))
    except WaitedInVain:
        return False


def _mismatch(step: Step, shown: list[str], real: list[str]) -> Fault:
    return Fault(step.line, "\n".join([f"the output differs; {first_difference(shown, real)}", step.text.rstrip(),
                                       "--- expected", *(step.shown or []), "--- real", *real, "---"]))


class Reader:
    def __init__(self, terminal: Terminal, addresses: Addresses, clients: dict[str, list[str]],
                 programs: dict[Block, str]) -> None:
        self._terminal, self._addresses, self._clients, self._programs = terminal, addresses, clients, programs
        self._running: list[Running] = []

    def follow(self, step: Step) -> None:
        block = step.block
        if block.file:
            path = self._terminal.folder / block.file
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(self._addresses.real(step.text), encoding="utf-8")
        if block.mode == "running" or block.is_service:
            self._running.append(Running(step, self._start(step)))
            self._await_lines(step, self._running[-1], step.shown or [])
        elif block.mode.startswith("continued"):
            self._await_lines(step, self._meant_by(step), ["…", *(step.shown or [])])
        elif block.mode.startswith("stopped"):
            self._stop(step, self._meant_by(step))
        elif block.runs:
            self._run(step)

    def background_output(self) -> str:
        """What helps to understand a failure."""
        return "".join("\n".join([f"\n--- the last output of what line {one.step.line} started",
                                  *self._lines(one.process)[-20:]]) for one in self._running)

    def _lines(self, process: Process) -> list[str]:
        return self._addresses.shown(process.output()).splitlines()

    def _start(self, step: Step) -> Process:
        language, text, terminal = step.block.language, self._addresses.real(step.text), self._terminal
        if step.block.mode == "running":
            return terminal.start(["bash", "-c", text])
        if language == "console":
            return terminal.start(terminal.shell(text))
        if language == "sh":
            return terminal.start(terminal.shell(text, "-euo", "pipefail"))
        if language == "python":
            return terminal.start([sys.executable, "-c", text])
        if language == "cpp":
            return terminal.start([self._programs[step.block]])
        return terminal.start(self._clients[language], stdin=text)

    def _run_once(self, step: Step) -> list[str]:
        process = self._start(step)
        if not process.wait(PATIENCE):
            raise Fault(step.line, "\n".join([f"still runs after {PATIENCE} s", *self._lines(process)]))
        if process.status != 0 and step.block.language != "console":
            raise Fault(step.line, "\n".join([f"exit status {process.status}", *self._lines(process)]))
        self._terminal.adopt_state()
        return self._lines(process)

    def _run(self, step: Step) -> None:
        real: list[str] = []

        def is_as_shown() -> bool:
            real[:] = self._run_once(step)
            return step.shown is None or matches(step.shown, real)

        if not (_wait_for(is_as_shown) if step.is_repeated else is_as_shown()):
            raise _mismatch(step, step.shown or [], real)
        print(*real, sep="\n", flush=True)

    def _meant_by(self, step: Step) -> Running:
        number = int(step.block.mode.partition(" ")[2] or len(self._running))
        if not 1 <= number <= len(self._running):
            raise Fault(step.line, "no such command was started with `console running`")
        return self._running[number - 1]

    def _unseen(self, running: Running) -> list[str]:
        return [line for line in self._lines(running.process) if line.strip()][running.seen:]

    def _await_lines(self, step: Step, running: Running, shown: list[str]) -> None:
        _wait_for(lambda: running.process.status is not None
                  or matching_start(shown, self._unseen(running)) is not None)
        real = self._unseen(running)
        count = matching_start(shown, real)
        if count is None:
            raise _mismatch(step, shown, real)
        running.seen += count
        print(*real[:count], sep="\n", flush=True)

    def _stop(self, step: Step, running: Running) -> None:
        if running.process.status is not None:
            raise Fault(step.line, f"the command of line {running.step.line} has already ended")
        running.seen = len(tidy(self._lines(running.process)))
        running.process.send(signal.SIGINT)
        if not running.process.wait(PATIENCE):
            raise Fault(step.line, f"the command of line {running.step.line} still runs {PATIENCE} s after SIGINT")
        # Lines about earlier work may still come after the signal.
        shown, real = ["…", *(step.shown or [])], self._unseen(running)
        if not matches(shown, real):
            raise _mismatch(step, shown, real)
        print(*real, sep="\n", flush=True)
