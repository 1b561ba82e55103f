"""Keeps a relay running from a start to a stop, and acts on its messages."""

import logging
import os
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextlib import AbstractContextManager, ExitStack
from contextvars import ContextVar
from dataclasses import replace
from datetime import timedelta
from time import monotonic
from typing import Any, Literal

from .._errors import WaybillError
from .call import Call
from .relay import Launch, Relay
from .values import HandlerStatus

Workers = Callable[["Supervisor", int], AbstractContextManager[Callable[[Call], None]]]
"""Given the concurrency, provides the function that begins a call, for as long as one relay lives."""

working_for: ContextVar["Supervisor | None"] = ContextVar("waybill_working_for", default=None)
"""Is set in the threads and tasks that run handlers."""

_FIRST_PAUSE_SECONDS, _LONGEST_PAUSE_SECONDS, _STEADY_SECONDS = 0.1, 10.0, 1.0


def _future() -> Future[Any]:
    """Returns a future that none of those who wait for it can cancel."""
    future: Future[Any] = Future()
    future.set_running_or_notify_cancel()
    return future


class Supervisor:
    """`run` needs a thread of its own. The other methods are for any thread, and never wait for the relay."""

    def __init__(self, launch: Launch, workers: Workers, logger: logging.Logger) -> None:
        self.launch, self.pid = launch, os.getpid()
        self.stopping = threading.Event()
        self.started: Future[Exception | None] = _future()
        """Has None when the first relay is ready, or else the error."""
        self.ended: Future[None] = _future()
        """Is done when the last relay has exited."""
        self.idle: Future[None] = _future()
        """Is done when, after that, the last handler has returned."""
        self._workers, self._logger = workers, logger
        self._relay: Relay | None = None
        self._killed = False
        self._ready_at: float | None = None
        self._interrupted: list[Call] = []
        self._status_lock = threading.RLock()
        self._question: Future[HandlerStatus] | None = None
        self._counts = HandlerStatus(state="unknown", summary="")
        self._why_down: str | None = "the relay is starting"

    def stop(self) -> None:
        self.stopping.set()
        if relay := self._relay:
            relay.send("stop")

    def kill(self) -> None:
        self._killed = True
        if relay := self._relay:
            relay.kill()

    def ask_status(self) -> Future[HandlerStatus]:
        """Callers share an open question, so that questions to a relay that hangs do not pile up."""
        with self._status_lock:
            question, relay = self._question or _future(), self._relay
            if self._why_down:
                question.set_result(self.own_status("critical", self._why_down))
            elif relay and not self._question:
                self._question = question
                relay.send("status")
            return question

    def own_status(self, state: Literal["critical", "unknown"], summary: str) -> HandlerStatus:
        """Returns a status for a relay that cannot give one, with the counts that it gave last."""
        return replace(self._counts, state=state, summary=summary)

    def run(self) -> None:
        try:
            end = self._run_relay()
            if self.started.done():
                self._restart_until_stopped(end)
            else:
                stopped = self.stopping.is_set()
                self.stopping.set()
                self.started.set_result(WaybillError("the handlers were stopped during the start") if stopped else end)
        finally:
            self._go_down("the handlers are not running")
            self.ended.set_result(None)
            while self._interrupted:
                self._interrupted.pop().finished.wait()
            self.idle.set_result(None)

    def run_once(self) -> Exception | None:
        """Takes the place of `run` for a relay that ends by itself. Returns why it has failed, if it has."""
        end = self._run_relay()
        return None if self._relay and self._relay.has_succeeded() else end

    def _restart_until_stopped(self, end: Exception) -> None:
        pause = _FIRST_PAUSE_SECONDS
        while not self.stopping.is_set():
            if self._ready_at is not None and monotonic() - self._ready_at >= _STEADY_SECONDS:
                pause = _FIRST_PAUSE_SECONDS
            cause = str(end).replace("\n", "; ")
            self._counts = replace(self._counts, restarts=self._counts.restarts + 1)
            self._go_down(cause)
            self._logger.error("%s; starting another relay in %g s", cause, pause)
            if not self.stopping.wait(pause):
                pause = min(2 * pause, _LONGEST_PAUSE_SECONDS)
                end = self._run_relay()

    def _run_relay(self) -> Exception:
        """Returns why the relay has ended, or could not start."""
        self._ready_at = None
        try:
            relay = self._relay = Relay(self.launch, self._logger)
        except Exception as error:
            return error
        # A stop or kill that came meanwhile has not reached this relay.
        if self.stopping.is_set():
            relay.send("stop")
        if self._killed:
            relay.kill()
        try:
            self._serve(relay)
        except Exception as error:
            relay.kill()
            relay.close()
            return error
        return WaybillError(relay.close())

    def _serve(self, relay: Relay) -> None:
        calls: dict[int, Call] = {}
        with ExitStack() as at_end:
            at_end.callback(lambda: self._interrupt(calls))
            for message, data in relay.messages():
                match message["kind"]:
                    case "ready":
                        begin = at_end.enter_context(self._workers(self, message["concurrency"]))
                        self._ready_at, self._why_down = monotonic(), None
                        if not self.started.done():
                            self.started.set_result(None)
                    case "call":
                        call = Call(message, data, relay.send)
                        begin(call)
                        calls = {number: one for number, one in calls.items() if not one.finished.is_set()}
                        calls[message["call"]] = call
                    case "trim" if message["call"] in calls:
                        calls[message["call"]].trim()
                    case "cancel" if message["call"] in calls:
                        calls[message["call"]].cancel()
                    case "status":
                        self._take_status(message)

    def _interrupt(self, calls: Mapping[int, Call]) -> None:
        for call in calls.values():
            call.cancel()
        self._interrupted = [call for call in (*self._interrupted, *calls.values()) if not call.finished.is_set()]

    def _take_status(self, message: Mapping[str, Any]) -> None:
        self._counts = replace(self._counts, **{name: message[name] for name in ("delivered", "retried", "rejected")})
        oldest = message.get("oldest_seconds")
        ready = message.get("ready", False)
        self._answer(replace(self._counts, state=message["state"], summary=message["summary"], ready=ready,
                             backlog=message.get("backlog"), dead=message.get("dead"),
                             oldest=None if oldest is None else timedelta(seconds=oldest)))

    def _go_down(self, why: str) -> None:
        with self._status_lock:
            self._answer(self.own_status("critical", why))
            self._why_down = why

    def _answer(self, status: HandlerStatus) -> None:
        with self._status_lock:
            if question := self._question:
                self._question = None
                question.set_result(status)
