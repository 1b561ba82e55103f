"""One thin adapter for each kind of connection. No adapter imports its driver before a caller has passed one."""

import sys
from collections.abc import Callable, Iterable, Mapping
from functools import lru_cache
from typing import Any

from ._errors import NoTransactionError, WaybillError
from ._row import Row
from ._sql import Columns, Dialect, statement

# PostgreSQL would otherwise infer other types from the casts, and asyncpg would apply the application's codecs to them.
_NUMBERED = "${}::text"
DIALECTS: dict[str, Dialect] = {"sqlite": "sqlite", "mysql": "mysql", "mariadb": "mariadb", "postgresql": "postgres"}


def _dialect(name: str, is_mariadb: bool) -> Dialect:
    if name not in DIALECTS:
        raise WaybillError(f"Waybill does not support the database {name}")
    return "mariadb" if is_mariadb else DIALECTS[name]


def _plain(rows: Iterable[Any]) -> list[Row]:
    """Undoes the application's choice of dictionaries for rows or bytes for text."""
    values = (row.values() if isinstance(row, Mapping) else row for row in rows)
    return [[value.decode() if isinstance(value, bytes) else value for value in row] for row in values]


def _has_rows(sql: str) -> bool:
    """A statement may begin with a comment for MariaDB."""
    return sql.startswith("SELECT") or "*/ SELECT" in sql[:100] or sql.endswith("RETURNING event_no")


def _changed(count: int) -> int:
    if count < 0:
        raise WaybillError("the driver does not tell whether a row was written, as in psycopg's pipeline mode")
    return count


class BaseLink:
    """A caller's connection for the time of one call."""

    dialect: Dialect
    placeholder = "%s"

    def __init__(self, connection: Any) -> None:
        self.connection = connection

    def sql(self, name: str, size: int = 1, columns: Columns = (), shared: Columns = ()) -> str:
        return statement(self.dialect, self.placeholder, name, size, columns, shared)

    def in_transaction(self) -> bool:
        """Tells whether a write would wait for the caller's commit, in an open transaction or one that it begins."""
        raise NotImplementedError

    def is_stale(self) -> bool:
        """Tells whether `in_transaction` needs the answer to another statement before it can be believed."""
        return False

    def cursor(self) -> Any:
        return self.connection.cursor()


class Link(BaseLink):
    def execute(self, sql: str, values: Row | None) -> Any:
        """Returns the statement's rows, or the count of changed rows. The schema's statements have neither."""
        with self.cursor() as cursor:
            cursor.execute(sql, values)
            return _plain(cursor.fetchall()) if _has_rows(sql) else values and _changed(cursor.rowcount)


class AsyncLink(BaseLink):
    async def execute(self, sql: str, values: Row | None) -> Any:
        async with self.cursor() as cursor:
            await cursor.execute(sql, values)
            return _plain(await cursor.fetchall()) if _has_rows(sql) else values and _changed(cursor.rowcount)


class _SqliteRules(BaseLink):
    dialect = "sqlite"
    placeholder = "?"

    def in_transaction(self) -> bool:
        # With an isolation level, an INSERT begins a transaction, unless Python 3.12's `autocommit` overrides that.
        db = self.connection
        return bool(db.in_transaction or (db.isolation_level is not None and getattr(db, "autocommit", -1) == -1))


class _MysqlRules(BaseLink):
    def __init__(self, connection: Any) -> None:
        self.dialect = "mariadb" if "MariaDB" in connection.get_server_info() else "mysql"
        super().__init__(connection)

    def in_transaction(self) -> bool:
        # The lowest bit of the status means that a transaction is open. mysqlclient does not reveal the status.
        return bool(not self.connection.get_autocommit() or getattr(self.connection, "server_status", 0) & 1)

    def is_stale(self) -> bool:
        # A deadlock ends the transaction, but an error carries no status. The drivers keep no result after one.
        return bool(self.connection.get_autocommit() and getattr(self.connection, "_result", None) is None)


class _PsycopgRules(BaseLink):
    dialect = "postgres"

    def in_transaction(self) -> bool:
        idle = 0
        return bool(not self.connection.autocommit or self.connection.info.transaction_status != idle)


class _Psycopg3Rules(_PsycopgRules):
    def cursor(self) -> Any:
        return self.connection.cursor(row_factory=sys.modules["psycopg.rows"].tuple_row)


class _Sqlite3(_SqliteRules, Link):
    def execute(self, sql: str, values: Row | None) -> Any:
        cursor = self.connection.execute(sql, values or ())
        if not _has_rows(sql):
            return cursor.rowcount
        cursor.row_factory = None
        return _plain(cursor.fetchall())


class _Aiosqlite(_SqliteRules, AsyncLink):
    async def execute(self, sql: str, values: Row | None) -> Any:
        cursor = await self.connection.execute(sql, values)
        if not _has_rows(sql):
            return cursor.rowcount
        cursor.row_factory = None
        return _plain(await cursor.fetchall())


class _Mysql(_MysqlRules, Link): ...


class _AsyncMysql(_MysqlRules, AsyncLink): ...


class _Psycopg2(_PsycopgRules, Link): ...


class _Psycopg(_Psycopg3Rules, Link): ...


class _AsyncPsycopg(_Psycopg3Rules, AsyncLink): ...


class _Asyncpg(AsyncLink):
    dialect = "postgres"
    placeholder = _NUMBERED

    def in_transaction(self) -> bool:
        return bool(self.connection.is_in_transaction())

    async def execute(self, sql: str, values: Row | None) -> Any:
        if _has_rows(sql):
            return [list(record) for record in await self.connection.fetch(sql, *values or ())]
        status = await self.connection.execute(sql, *values or ())
        return values and int(status.rpartition(" ")[2])


class _Django(Link):
    def __init__(self, connection: Any) -> None:
        vendor = connection.vendor
        self.dialect = _dialect(vendor, vendor == "mysql" and connection.mysql_is_mariadb)
        super().__init__(connection)

    def in_transaction(self) -> bool:
        if not self.connection.in_atomic_block:
            return not self.connection.get_autocommit()
        # Django does not notice when SQLite rolls a transaction back by itself, as it may on a full disk.
        return self.dialect != "sqlite" or _Sqlite3(self.connection.connection).in_transaction()


class _Alchemy(Link):
    def __init__(self, connection: Any) -> None:
        dialect = connection.dialect
        self.dialect = _dialect(dialect.name, getattr(dialect, "is_mariadb", False))
        self.placeholder = {"qmark": "?", "numeric_dollar": _NUMBERED}.get(dialect.paramstyle, "%s")
        super().__init__(connection)

    def in_transaction(self) -> bool:
        # SQLAlchemy reports a transaction even under AUTOCOMMIT, so the driver is asked, which knows only after the
        # listeners for "begin" have run, as they would for the first statement.
        if not self.connection.in_transaction():
            self.connection.begin()
        pooled = self.connection.connection
        adapter = adapter_for(pooled.driver_connection.__class__)
        if adapter is None or adapter is _Asyncpg:
            return getattr(pooled.dbapi_connection, "autocommit", False) is not True
        return adapter(pooled.driver_connection).in_transaction()

    def execute(self, sql: str, values: Row | None) -> Any:
        options = None if values else {"no_parameters": True}
        with self.connection.exec_driver_sql(sql, tuple(values or ()), options) as result:
            return _plain(result) if _has_rows(sql) else values and _changed(result.rowcount)


class _Session(_Alchemy):
    def __init__(self, session: Any) -> None:
        # The aggregate's row must be locked before the event gets its id, or events could overtake each other.
        session.flush()
        # The keys are the engines and connections that the session's transaction has used. No public call lists them.
        used = list(getattr(session.get_transaction(), "_connections", ()))
        self.works_elsewhere = bool(used) and not session.twophase and session.get_bind() not in used
        super().__init__(session.connection())

    def in_transaction(self) -> bool:
        if self.works_elsewhere:
            raise NoTransactionError(
                "no transaction of the session was open on its default bind, only on others, so the row would be "
                "committed apart from your changes; pass session.connection(bind_arguments=...)"
            )
        return super().in_transaction()


_ADAPTERS: dict[str, Callable[[Any], BaseLink]] = {
    "sqlite3.Connection": _Sqlite3,
    "aiosqlite.Connection": _Aiosqlite,
    "pymysql.Connection": _Mysql,
    "MySQLdb.Connection": _Mysql,
    "aiomysql.Connection": _AsyncMysql,
    "psycopg2.connection": _Psycopg2,
    "psycopg.Connection": _Psycopg,
    "psycopg.AsyncConnection": _AsyncPsycopg,
    "asyncpg.Connection": _Asyncpg,
    "asyncpg.PoolConnectionProxy": _Asyncpg,
    "django.BaseDatabaseWrapper": _Django,
    "django.ConnectionProxy": _Django,
    "sqlalchemy.Connection": _Alchemy,
    "sqlalchemy.Session": _Session,
    "sqlalchemy.scoped_session": lambda scoped: _Session(scoped()),
}


def is_django(connection: Any) -> bool:
    return adapter_for(connection.__class__) is _Django


def is_asyncpg(connection: Any) -> bool:
    return adapter_for(connection.__class__) is _Asyncpg


@lru_cache(maxsize=64)
def adapter_for(kind: type) -> Callable[[Any], BaseLink] | None:
    """Callers pass `__class__` rather than `type()`, because the proxies of instrumentation forward it."""
    names = (f"{base.__module__.partition('.')[0]}.{base.__name__}" for base in kind.__mro__)
    return next((_ADAPTERS[name] for name in names if name in _ADAPTERS), None)
