"""Runs the algorithms on a connection, with and without asyncio."""

import sys
from collections.abc import Callable
from typing import Any, TypeVar

from ._drivers import AsyncLink, BaseLink, Link, adapter_for
from ._steps import Steps, raise_if_no_tables

T = TypeVar("T")
L = TypeVar("L", bound=BaseLink)


def _link(connection: Any, wanted: type[L]) -> L:
    adapter = adapter_for(connection.__class__)
    link = adapter and adapter(connection)
    if not isinstance(link, wanted):
        raise TypeError(
            f"{type(connection).__module__}.{type(connection).__name__} is not a connection that this call takes. Pass "
            "the connection or session of your transaction; those for asyncio go to waybill.asyncio"
        )
    return link


def run(connection: object, algorithm: Callable[..., Steps[T]], *arguments: object) -> T:
    link = _link(connection, Link)
    steps = algorithm(link, *arguments)
    try:
        statement = next(steps)
        while True:
            try:
                reply = link.execute(*statement)
            except Exception as error:
                raise_if_no_tables(error)
                statement = steps.throw(error)
            else:
                statement = steps.send(reply)
    except StopIteration as end:
        result: T = end.value
        return result


async def run_async(connection: Any, algorithm: Callable[..., Steps[T]], *arguments: object) -> T:
    result: T
    if alchemy := sys.modules.get("sqlalchemy.ext.asyncio"):
        if isinstance(connection, alchemy.async_scoped_session):
            connection = connection()
        if isinstance(connection, (alchemy.AsyncSession, alchemy.AsyncConnection)):
            result = await connection.run_sync(run, algorithm, *arguments)
            return result
    link = _link(connection, AsyncLink)
    steps = algorithm(link, *arguments)
    try:
        statement = next(steps)
        while True:
            try:
                reply = await link.execute(*statement)
            except Exception as error:
                raise_if_no_tables(error)
                statement = steps.throw(error)
            else:
                statement = steps.send(reply)
    except StopIteration as end:
        result = end.value
        return result
