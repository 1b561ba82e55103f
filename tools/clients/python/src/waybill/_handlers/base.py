"""The settings, the registration, and the start and stop of handlers, with and without asyncio."""

import logging
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import KW_ONLY, dataclass, field, replace
from datetime import timedelta
from queue import SimpleQueue
from tempfile import TemporaryDirectory
from time import monotonic
from typing import Any, ClassVar, TypeVar
from urllib.parse import parse_qsl

from .._drivers import is_django
from .._errors import WaybillError
from .._program import find_program, program_environment
from .._row import text
from .._steps import Steps
from .._store_url import store_url
from .call import Call
from .drain import Drain, copy_events, is_hidden_by_django, mark_delivered, read_pending
from .handler import Handler
from .inbox import check_database
from .relay import Launch, start_thread
from .supervisor import Supervisor, Workers, working_for
from .values import HandlerEvent, HandlerStatus, RetryLater

F = TypeVar("F", bound=Callable[..., Any])

_KILL_TIME = timedelta(seconds=5)
# Each process has its own lock, because a fork may inherit one in the locked state.
_start_locks: dict[int, threading.Lock] = {}


@dataclass(eq=False, repr=False)
class BaseHandlers:
    store: object
    """A URL, the path of an SQLite file, an engine, sessionmaker or URL of SQLAlchemy, or a connection of Django."""
    _: KW_ONLY
    database: object = None
    """Where handlers with an inbox get their connection, if not from the store: an engine or sessionmaker, a
    connection of Django, or a function that returns a new connection or a context manager that lends one."""
    table: str | None = None
    """The table of events, if it is not the outbox table."""
    match: str | None = None
    """A route's pattern. Events that do not match are left to other relays."""
    create_tables: bool = False
    concurrency: int | None = None
    """How many handlers run at once. The relay's default is 4."""
    timeout: timedelta | None = None
    """How long a handler may take. The relay's default is 30 seconds."""
    stop_timeout: timedelta = timedelta(seconds=30)
    """How long `stop` waits before it kills the relay."""
    store_options: Mapping[str, str] = field(default_factory=dict)
    """Options that are added to the store's URL."""
    arguments: Sequence[str] = ()
    """Further arguments of `waybill relay`."""
    program: str | os.PathLike[str] | None = None
    """By default, the program of the distribution `waybill-bin`, or else `waybill` on the PATH."""
    logger: logging.Logger = field(default_factory=lambda: logging.getLogger("waybill"))

    _is_async: ClassVar[bool]

    def __post_init__(self) -> None:
        if isinstance(self.arguments, str):
            raise TypeError("arguments must be a list of texts, not one text")
        _check_duration("stop_timeout", self.stop_timeout)
        if self.timeout is not None:
            _check_duration("timeout", self.timeout)
        self._routes: dict[str, list[Handler]] = {}
        self._latest: Supervisor | None = None

    def on(self, *types: str, inbox: str | None = None) -> Callable[[F], F]:
        """Returns a decorator that registers a function for these event types. "*" stands for all other types.

        The function takes a HandlerEvent. A return is a success, Reject a rejection, and any other exception a retry.
        RetryLater and DependencyDown cost no attempt.

        With `inbox`, a consumer's name, it also takes a connection or session. That is in a transaction which records
        the event under the name, and which the function must not end. An event that is recorded already is skipped.
        """
        if not types or not all(isinstance(name, str) and name for name in types):
            raise TypeError('name the event types, as in @handlers.on("ORDER_PAID")')
        consumer = None if inbox is None else text("inbox", inbox, 64)

        def register(function: F) -> F:
            handler = Handler(function, self._is_async, consumer, self.database or self.store)
            if self._running():
                raise WaybillError(f"register {handler} before the start")
            handler.check_function()
            if consumer:
                check_database(handler)
                for name in types:
                    if any(other.inbox == consumer for other in self._routes.get(name, ())):
                        raise WaybillError(f"two handlers of {name} have the inbox name '{consumer}', "
                                           "so the second would skip every event")
            for name in dict.fromkeys(types):
                self._routes.setdefault(name, []).append(handler)
            return function

        return register

    async def _wait(self, future: Future[Any], timeout: timedelta | None) -> None:
        """Returns when the future is done or the time is over."""
        raise NotImplementedError

    async def _take(self, calls: SimpleQueue[Call | None]) -> Call | None:
        raise NotImplementedError

    async def _run_call(self, call: Call, handled: list[HandlerEvent]) -> None:
        await call.run(self._routes, self.logger, handled)

    async def _query(self, connection: Any, algorithm: Callable[..., Steps[Any]], *arguments: object) -> Any:
        raise NotImplementedError

    def _supervisor(self) -> Supervisor | None:
        """A forked child has none of its parent's threads, and must leave the parent's relay alone."""
        return self._latest if self._latest and self._latest.pid == os.getpid() else None

    def _running(self) -> Supervisor | None:
        supervisor = self._supervisor()
        return supervisor if supervisor and not supervisor.ended.done() else None

    def _launch(self, store: object) -> Launch:
        if not self._routes:
            raise WaybillError("no handler is registered; import the modules that have them before the start")
        command = [find_program(self.program), "relay", "--handlers", "--log-format", "json", *self.arguments]
        inboxes = {handler.inbox for handlers in self._routes.values() for handler in handlers if handler.inbox}
        return Launch(command, os.getcwd(), program_environment(), {
            "protocol": 1, "store": store_url(store, "service"), "types": list(self._routes), "table": self.table,
            "inboxes": sorted(inboxes),
            "store_options": dict(self.store_options), "match": self.match, "create_tables": self.create_tables,
            "concurrency": self.concurrency, "timeout_ms": self.timeout and self.timeout // timedelta(milliseconds=1)})

    async def _start(self, workers: Workers) -> None:
        supervisor = Supervisor(self._launch(self.store), workers, self.logger)
        with _start_locks.setdefault(os.getpid(), threading.Lock()):
            if self._running():
                raise WaybillError("the handlers are running already")
            self._latest = supervisor
        try:
            start_thread("relay", supervisor.run)
            await self._wait(supervisor.started, None)
            if error := supervisor.started.result():
                raise error
        except BaseException:
            await self._stop()
            raise

    async def _stop(self) -> None:
        supervisor = self._supervisor()
        if not supervisor:
            return
        supervisor.stop()
        if working_for.get() is supervisor:
            return  # The relay waits for this very handler.
        try:
            await self._wait(supervisor.idle, self.stop_timeout)
            if not supervisor.idle.done():
                late = "a handler is still running" if supervisor.ended.done() else "killing the relay"
                self.logger.warning("the stop has taken %g s; %s", self.stop_timeout.total_seconds(), late)
        finally:
            supervisor.kill()
        await self._wait(supervisor.ended, _KILL_TIME)

    async def _drain(self, connection: object, timeout: timedelta) -> list[HandlerEvent]:
        _check_duration("timeout", timeout)
        if self._running():
            raise WaybillError("the handlers are running already; a test that drains must not start them")
        if connection is None and is_django(self.store) and await self._query(self.store, is_hidden_by_django):
            connection = self.store
        handled: list[HandlerEvent] = []
        deadline = monotonic() + timeout.total_seconds()
        if connection is None:
            await self._drain_store(self._launch(self.store), deadline, handled)
        else:
            await self._drain_copy(connection, deadline, handled)
        return handled

    async def _drain_copy(self, connection: object, deadline: float, handled: list[HandlerEvent]) -> None:
        """The relay sees neither into a transaction nor into this process's memory, so it gets a copy of the events."""
        with TemporaryDirectory(prefix="waybill-drain.") as folder:
            path = os.path.join(folder, "copy.db")
            launch = self._launch(path)
            # As in the relay, the setting `table` wins over the store options, and those win over the URL.
            query = self.store.partition("?")[2] if isinstance(self.store, str) else ""
            table = self.table or {**dict(parse_qsl(query)), **self.store_options}.get("table")
            if table and table != "biz_outbox_event":
                raise WaybillError("only the outbox table can be drained through the test's connection; "
                                   "commit the events to a server or a file")
            launch = replace(launch, start_message={**launch.start_message, "store_options": {}})
            # Each round brings the events that the handlers of the last one have appended.
            while copy_events(path, *await self._query(connection, read_pending)):
                before = len(handled)
                try:
                    await self._drain_store(launch, deadline, handled)
                except Exception:
                    # The failure may have broken the transaction, whose error would hide it.
                    with suppress(Exception):
                        await self._query(connection, mark_delivered, [one.no for one in handled[before:]])
                    raise
                await self._query(connection, mark_delivered, [one.no for one in handled[before:]])

    async def _drain_store(self, launch: Launch, deadline: float, handled: list[HandlerEvent]) -> None:
        drain = Drain(launch, self.logger, deadline, self.stop_timeout)
        failures: list[BaseException] = []
        try:
            while call := await self._take(drain.calls):
                try:
                    await self._run_call(call, handled)
                except RetryLater:
                    pass
                except BaseException as error:
                    failures.append(error)
                    # After Ctrl-C or pytest.fail() the relay still ends in order, and leaves the next test no lease.
                    if not isinstance(error, Exception):
                        drain.supervisor.stop()
                call.finish()
        finally:
            drain.supervisor.kill()
        if interruption := next((one for one in failures if not isinstance(one, Exception)), None):
            raise interruption
        if drain.supervisor.stopping.is_set():
            raise WaybillError("the drain did not end in time; commit the test's transaction first, or pass its "
                               "connection, since an open one can block the relay") from next(iter(failures), None)
        if failure := next(iter(failures), drain.ended.result()):
            raise failure

    async def _status(self, timeout: timedelta) -> HandlerStatus:
        _check_duration("timeout", timeout)
        supervisor = self._supervisor()
        if not supervisor:
            return HandlerStatus(state="critical", summary="the handlers were not started in this process")
        answer = supervisor.ask_status()
        await self._wait(answer, timeout)
        return answer.result() if answer.done() else supervisor.own_status("unknown", "the relay does not answer")


def _check_duration(name: str, value: object) -> None:
    if not isinstance(value, timedelta):
        raise TypeError(f"{name} must be a timedelta, not {type(value).__name__}")
    if value <= timedelta(0):
        raise ValueError(f"{name} must be positive")
