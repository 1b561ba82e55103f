"""One call of the relay: a list of events, which go to their handlers one after the other."""

import logging
import threading
import traceback
from collections.abc import Callable, Mapping, Sequence
from time import monotonic
from typing import Any

from .frameworks import continue_trace, uses_tracing
from .handler import Handler
from .inbox import handle_once
from .values import DependencyDown, EventDraft, HandlerEvent, Reject, RetryLater

Routes = Mapping[str, Sequence[Handler]]
"""The handlers of each event type."""

_LONGEST_REASON = 1000


class Call:
    """One thread or task runs the call and finishes it. Any thread may trim or cancel it."""

    def __init__(self, message: Mapping[str, Any], data: bytes, send: Callable[..., None]) -> None:
        self.finished = threading.Event()
        self.interrupt: Callable[[], object] = lambda: None
        self._message, self._data, self._send = message, data, send
        self._cancellation = threading.Event()
        self._answering = threading.Lock()
        self._handled = 0
        self._is_trimmed = False
        self._failure: dict[str, str | float] = {}

    async def run(self, routes: Routes, logger: logging.Logger, handled: list[HandlerEvent] | None = None) -> None:
        """Logs and records a failure, and raises it again. A test's drain collects the successes in `handled`."""
        try:
            await self._handle_events(routes, handled)
        except BaseException as error:
            self._failure = {**_meaning(error), "reason": _reason(error)}
            row = self._message["events"][self._handled]
            if isinstance(error, RetryLater):
                logger.debug("a handler asked to wait with event %r: %s", row[0], self._failure["reason"])
            else:
                logger.exception("a handler failed on event %r of type %r, attempt %d", row[0], row[1], row[7])
            raise

    async def _handle_events(self, routes: Routes, handled: list[HandlerEvent] | None) -> None:
        # This loop sets the highest rate of events, so it calls as few functions as it can.
        data, cancellation, traces = self._data, self._cancellation, uses_tracing()
        deadline, start = monotonic() + self._message["slice_ms"] / 1000, 0
        for row in self._message["events"]:
            if cancellation.is_set() or (self._handled and (self._is_trimmed or monotonic() >= deadline)):
                return
            event: Any = EventDraft()
            (event.no, event.type, event.source, event.aggregate_type, event.aggregate_id, event.topic,
             event.content_type, event.attempt, traceparent, attributes_bytes, body_bytes) = row[:11]
            body = start + attributes_bytes
            event._raw_attributes = data[start:body]
            start = body + body_bytes
            event.body = data[body:start]
            event.origin, event.cancellation = None, cancellation
            event.__class__ = HandlerEvent
            end_trace = traces and traceparent and continue_trace(traceparent, event.attributes.get("tracestate"))
            rejection: Reject | None = None
            try:
                for handler in routes.get(row[1]) or routes["*"]:
                    try:
                        if handler.inbox:
                            await handle_once(handler, event, is_in_test=handled is not None)
                            continue
                        result = await handler.function(event) if handler.is_async else handler.function(event)
                        if result is not None:
                            handler.check_result(result)
                    except Reject as error:
                        # No retry follows a rejection, so the other handlers would never get the event.
                        rejection = rejection or error
                if rejection is not None:
                    raise rejection
            finally:
                if end_trace:
                    end_trace()
            self._handled += 1
            if handled is not None:
                handled.append(event)

    def trim(self) -> None:
        with self._answering:
            if self.finished.is_set():
                return
            # The flag is set before the count is read, so only the event after the handled ones may still run.
            self._is_trimmed = True
            self._send("progress", call=self._message["call"], handled=self._handled)

    def cancel(self) -> None:
        with self._answering:
            if self.finished.is_set():
                return
            # A second interruption would hit the handler while it cleans up.
            is_first = not self._cancellation.is_set()
            self._cancellation.set()
            self._send("progress", call=self._message["call"], handled=self._handled)
        if is_first:
            self.interrupt()

    def finish(self) -> None:
        with self._answering:
            self._send("done", call=self._message["call"], handled=self._handled, **self._failure)
            self.finished.set()
            # The function refers to the call, whose events would wait for the garbage collector.
            self.interrupt = lambda: None


def _meaning(error: BaseException) -> dict[str, str | float]:
    if isinstance(error, RetryLater | DependencyDown):
        return {"failure": "later" if isinstance(error, RetryLater) else "down", "after_ms": error.after * 1000}
    return {"failure": "reject" if isinstance(error, Reject) else "retry"}


def _reason(error: BaseException) -> str:
    # Unlike str(), this works for an error whose __str__ fails. A lone surrogate is not valid in UTF-8.
    text = "".join(traceback.format_exception_only(error)).strip()
    return text[:_LONGEST_REASON].encode(errors="replace").decode()
