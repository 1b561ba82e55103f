"""The settings that every program needs which shares an SQLite file with a relay."""

from contextlib import closing
from typing import Any

PRAGMAS = (
    "PRAGMA busy_timeout = 5000",
    "PRAGMA main.journal_mode = WAL",
    "PRAGMA synchronous = FULL",
    # Only the relay checkpoints in a way that is safe in every release of SQLite.
    "PRAGMA wal_autocheckpoint = 0",
)


def _apply(connection: Any, _record: object = None) -> None:
    with closing(connection.cursor()) as cursor:
        for pragma in PRAGMAS:
            cursor.execute(pragma)


def _begin_immediately(connection: Any) -> None:
    # Left alone, sqlite3 would begin only at the first write, after the reads that the write depends on.
    driver = connection.connection.driver_connection
    if driver.isolation_level is not None and not driver.in_transaction:
        connection.exec_driver_sql("BEGIN IMMEDIATE")


def configure_sqlite(target: Any) -> None:
    """Sets a busy timeout of 5 s, WAL, synchronous FULL and no automatic checkpoints.

    The target is a connection of sqlite3 outside a transaction, or an Engine or AsyncEngine of SQLAlchemy that has not
    connected yet. An engine then begins its transactions with BEGIN IMMEDIATE, except under AUTOCOMMIT.
    """
    if not hasattr(target, "dialect"):
        if hasattr(target, "__aenter__"):
            raise TypeError("a connection for asyncio goes to waybill.asyncio.configure_sqlite")
        _apply(target)
        return
    from sqlalchemy import event

    engine = getattr(target, "sync_engine", target)
    event.listen(engine, "connect", _apply)
    event.listen(engine, "begin", _begin_immediately)
