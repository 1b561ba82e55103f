"""What OpenTelemetry and Django need around a handler. Neither is imported unless the application has done so."""

import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress


def continue_trace(traceparent: str, tracestate: str | None) -> Callable[[], None]:
    """Makes the event's trace the current one, and returns the function that undoes that."""
    from opentelemetry import context
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

    headers = {"traceparent": traceparent, "tracestate": tracestate or ""}
    token = context.attach(TraceContextTextMapPropagator().extract(headers))
    return lambda: context.detach(token)


def uses_tracing() -> bool:
    return "opentelemetry.trace" in sys.modules


def _uses_django() -> bool:
    # Another thread may be in the middle of importing Django.
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    return settings is not None and bool(settings.configured)


def close_old_connections() -> None:
    """Does what Django does around a request. Otherwise a thread would keep a broken connection for ever."""
    if _uses_django():
        from django import db

        db.reset_queries()
        # A connection that fails to close is dropped all the same.
        with suppress(Exception):
            db.close_old_connections()


@asynccontextmanager
async def own_connections() -> AsyncIterator[None]:
    """Gives a task its own thread for Django's queries, and so its own connections, as ASGI does for a request."""
    if not _uses_django():
        yield
        return
    from asyncio import shield

    from asgiref.sync import ThreadSensitiveContext, sync_to_async

    async with ThreadSensitiveContext():
        try:
            yield
        finally:
            # This also waits for a query that a cancelled handler has left running on the thread.
            await shield(sync_to_async(close_connections)())


def close_connections() -> None:
    if _uses_django():
        from django import db

        db.connections.close_all()
