"""Runs a handler in one transaction with the inbox, on each kind of connection."""

import inspect
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from typing import Any

from .._drivers import BaseLink, adapter_for, is_asyncpg, is_django
from .._errors import WaybillError
from .._run import run, run_async
from .._steps import Steps, consume_once
from .handler import Handler
from .values import HandlerEvent


def _is_engine(database: Any) -> bool:
    return hasattr(database, "dialect") and hasattr(database, "pool")


def check_database(handler: Handler) -> None:
    database = handler.database
    # A connection of sqlite3 is callable too.
    opens_connections = callable(database) and not hasattr(database, "cursor")
    if not (opens_connections or _is_engine(database) or is_django(database)):
        raise TypeError(f"{handler} has an inbox, so it needs `database`: an engine or sessionmaker of SQLAlchemy, "
                        "a connection of Django, or a function that opens a connection or borrows one from a pool")
    engine = getattr(database, "kw", {}).get("bind", database)
    if (_is_engine(engine) or is_django(engine)) and hasattr(engine, "sync_engine") != handler.is_async:
        raise TypeError(f"{handler} and its database must both be for asyncio, or neither")


async def handle_once(handler: Handler, event: HandlerEvent, is_in_test: bool) -> None:
    """Returns only if the handler's work is committed, now or by an earlier attempt, or is in a test's transaction."""
    async with AsyncExitStack() as stack:
        connection = await _connect(handler, stack)
        await stack.enter_async_context(_transaction(handler, connection, is_in_test))
        if not await _run(handler, connection, consume_once, handler.inbox, event.no):
            return
        record = await _run(handler, connection, _read_record, handler.inbox, event.no)
        result = handler.function(event, connection)
        handler.check_result(await result if handler.is_async else result)
        # A commit reports no error after the handler has swallowed one that ended the transaction. In that case this
        # query fails, or finds no record, or that of another instance.
        if not record or await _run(handler, connection, _read_record, handler.inbox, event.no) != record:
            raise WaybillError(f"{handler} returned, but its transaction was rolled back")


async def _connect(handler: Handler, stack: AsyncExitStack) -> Any:
    database = handler.database
    if is_django(database):
        from django.db import connections

        return connections[database.alias]
    opened = database.connect() if _is_engine(database) else database()
    if handler.is_async:
        if hasattr(opened, "__aenter__"):
            return await stack.enter_async_context(opened)
        opened = await opened
    elif not adapter_for(opened.__class__):
        return stack.enter_context(opened)
    # `with` does not close the connections of all drivers.
    stack.push_async_callback(lambda: _settled(opened.close()))
    return opened


@asynccontextmanager
async def _transaction(handler: Handler, connection: Any, is_in_test: bool) -> AsyncIterator[None]:
    if is_django(connection):
        from django.db import transaction

        if not (is_in_test or connection.get_autocommit()):
            raise WaybillError("Django's connection is not in autocommit mode, so atomic() would not commit")
        with transaction.atomic(connection.alias):
            yield
    elif is_asyncpg(connection):
        if connection.is_in_transaction():
            raise WaybillError("`database` must give a connection that is not in a transaction")
        async with connection.transaction():
            yield
    else:
        # SQLAlchemy, whose connections have no cursors, must begin its transactions itself.
        by_statement = hasattr(connection, "cursor") and await _run(handler, connection, _begin)
        try:
            yield
            # In autocommit mode, commit() and rollback() of some drivers do nothing.
            await (_run(handler, connection, _end, "COMMIT") if by_statement else _settled(connection.commit()))
        except BaseException:
            # A broken connection cannot roll back, and its error would hide the cause.
            with suppress(Exception):
                await (_run(handler, connection, _end, "ROLLBACK") if by_statement else _settled(connection.rollback()))
            raise


async def _settled(result: object) -> None:
    if inspect.isawaitable(result):
        await result


async def _run(handler: Handler, connection: Any, algorithm: Callable[..., Steps[Any]], *arguments: object) -> Any:
    if handler.is_async:
        return await run_async(connection, algorithm, *arguments)
    return run(connection, algorithm, *arguments)


def _begin(link: BaseLink) -> Steps[bool]:
    """Begins a transaction if the driver would not, and tells whether it has."""
    if link.in_transaction():
        return False
    yield "BEGIN", None
    return True


def _end(link: BaseLink, statement: str) -> Steps[None]:
    if link.in_transaction():
        yield statement, None


def _read_record(link: BaseLink, consumer: str, event_no: str) -> Steps[object]:
    key = f"consumer = {link.placeholder.format(1)} AND event_no = {link.placeholder.format(2)}"
    return (yield f"SELECT consume_time FROM biz_event_inbox WHERE {key}", (consumer, event_no))
