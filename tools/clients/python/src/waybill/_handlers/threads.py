"""Runs plain handlers on threads."""

from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import contextmanager, suppress
from datetime import timedelta
from queue import SimpleQueue
from typing import Any, Self, TypeVar

from .._run import run
from .._steps import Steps
from . import at_exit
from .base import BaseHandlers
from .call import Call
from .frameworks import close_connections, close_old_connections
from .relay import start_thread
from .supervisor import Supervisor, working_for
from .values import HandlerEvent, HandlerStatus

T = TypeVar("T")


def _complete(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends."""
    try:
        coroutine.send(None)
        while True:
            coroutine.throw(TypeError("a connection for asyncio needs waybill.asyncio.Handlers"))
    except StopIteration as end:
        result: T = end.value
        return result


class Handlers(BaseHandlers):
    """Calls functions for the events of one table, on threads of its own, with a relay as a child process.

    Register the functions with `on` first. Any thread may call the other methods. `with` starts and stops.
    """

    _is_async = False

    def start(self) -> None:
        """Returns when the relay is ready, or raises WaybillError. A forked child needs a start of its own."""
        _complete(self._start(self._workers))
        at_exit.register(self.stop)

    def stop(self) -> None:
        """Waits up to `stop_timeout` for the work under way, unless a handler calls it. It also runs at exit."""
        _complete(self._stop())
        if not self._running():
            at_exit.unregister(self.stop)

    def drain(self, connection: object = None, *, timeout: timedelta = timedelta(seconds=30)) -> list[HandlerEvent]:
        """Handles the events that are due, on this thread, and returns them. A test calls it in place of `start`.

        With `connection`, the events are read through it, so they need not be committed. Django's is used unasked where
        that is needed. Raises the first exception of a handler other than RetryLater, or else WaybillError.
        """
        return _complete(self._drain(connection, timeout))

    def status(self, timeout: timedelta = timedelta(seconds=5)) -> HandlerStatus:
        """Asks the relay whether events arrive. The state is `unknown` if it does not answer in time."""
        return _complete(self._status(timeout))

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    async def _wait(self, future: Future[Any], timeout: timedelta | None) -> None:
        with suppress(TimeoutError):
            future.result(None if timeout is None else timeout.total_seconds())

    async def _take(self, calls: SimpleQueue[Call | None]) -> Call | None:
        return calls.get()

    async def _query(self, connection: Any, algorithm: Callable[..., Steps[Any]], *arguments: object) -> Any:
        return run(connection, algorithm, *arguments)

    @contextmanager
    def _workers(self, supervisor: Supervisor, count: int) -> Iterator[Callable[[Call], None]]:
        # Each relay has its own threads, so that its calls never wait behind a stuck handler of a dead relay.
        calls: SimpleQueue[Call | None] = SimpleQueue()
        try:
            for number in range(count):
                start_thread(f"handler-{number}", lambda: self._work(supervisor, calls))
            yield calls.put
        finally:
            for _ in range(count):
                calls.put(None)

    def _work(self, supervisor: Supervisor, calls: SimpleQueue[Call | None]) -> None:
        working_for.set(supervisor)
        while call := calls.get():
            close_old_connections()
            # The call has logged and recorded what it raises.
            with suppress(BaseException):
                _complete(call.run(self._routes, self.logger))
            close_old_connections()
            call.finish()
        close_connections()
