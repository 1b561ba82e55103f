"""Runs asynchronous handlers as tasks of the service's event loop."""

import asyncio
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from contextvars import Context
from datetime import timedelta
from functools import partial
from queue import SimpleQueue
from typing import Any, Self

from .._drivers import is_django
from .._errors import WaybillError
from .._run import run, run_async
from .._steps import Steps
from .base import BaseHandlers
from .call import Call
from .frameworks import own_connections
from .supervisor import Supervisor, working_for
from .values import HandlerEvent, HandlerStatus


class Handlers(BaseHandlers):
    """Awaits functions for the events of one table, on the loop that starts it, with a relay as a child process.

    Register the functions with `on` first. `async with` starts and stops.
    """

    _is_async = True

    async def start(self) -> None:
        """Returns when the relay is ready, or raises WaybillError. A forked child needs a start of its own."""
        loop = asyncio.get_running_loop()
        await self._start(lambda supervisor, _: nullcontext(partial(self._begin, loop, supervisor)))

    async def stop(self) -> None:
        """Waits up to `stop_timeout` for the work under way, unless a handler calls it. Cancelling kills the relay."""
        await self._stop()

    async def drain(self, connection: object = None, *,
                    timeout: timedelta = timedelta(seconds=30)) -> list[HandlerEvent]:
        """Handles the events that are due, on this loop, and returns them. A test calls it in place of `start`.

        With `connection`, the events are read through it, so they need not be committed. Django's is used unasked where
        that is needed. Raises the first exception of a handler other than RetryLater, or else WaybillError.
        """
        return await self._drain(connection, timeout)

    async def status(self, timeout: timedelta = timedelta(seconds=5)) -> HandlerStatus:
        """Asks the relay whether events arrive. The state is `unknown` if it does not answer in time."""
        return await self._status(timeout)

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.stop()

    async def _wait(self, future: Future[Any], timeout: timedelta | None) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(None if timeout is None else timeout.total_seconds()):
                await asyncio.wrap_future(future)

    async def _take(self, calls: SimpleQueue[Call | None]) -> Call | None:
        return await asyncio.to_thread(calls.get)

    async def _run_call(self, call: Call, handled: list[HandlerEvent]) -> None:
        task = asyncio.create_task(super()._run_call(call, handled))
        call.interrupt = lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        try:
            await task
        except asyncio.CancelledError as error:
            if (test := asyncio.current_task()) and test.cancelling():
                raise
            raise WaybillError("a handler was cancelled, as happens at its time limit") from error

    async def _query(self, connection: Any, algorithm: Callable[..., Steps[Any]], *arguments: object) -> Any:
        if not is_django(connection):
            return await run_async(connection, algorithm, *arguments)
        from asgiref.sync import sync_to_async

        return await sync_to_async(run)(connection, algorithm, *arguments)

    def _begin(self, loop: asyncio.AbstractEventLoop, supervisor: Supervisor, call: Call) -> None:
        """Hands a call from the supervisor's thread to the loop."""
        task: asyncio.Task[None]

        def create_task() -> None:
            nonlocal task
            task = loop.create_task(self._work(supervisor, call), name="waybill-handler")
            # A task that is cancelled before its first step would run no `finally`.
            task.add_done_callback(lambda _: call.finish())

        def interrupt() -> None:
            with suppress(RuntimeError):
                loop.call_soon_threadsafe(lambda: task.cancel())

        # This also keeps the task alive, to which the loop has only a weak reference.
        call.interrupt = interrupt
        try:
            loop.call_soon_threadsafe(create_task, context=Context())
        except RuntimeError:
            self.logger.error("stopping the handlers, because their event loop is closed")
            supervisor.stop()
            call.finish()

    async def _work(self, supervisor: Supervisor, call: Call) -> None:
        working_for.set(supervisor)
        # The call has logged and recorded what it raises. KeyboardInterrupt and SystemExit go on to the loop, because
        # they may come from the service's signal handlers.
        with suppress(Exception):
            async with own_connections():
                await call.run(self._routes, self.logger)
