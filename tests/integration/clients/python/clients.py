"""Each driver and framework as an application would use it, behind one interface for the agent and the tests.

Every method is a coroutine, so that one caller serves the drivers with and without asyncio.
"""

import importlib
import inspect
import itertools
import sqlite3
from urllib.parse import urlsplit

import waybill
import waybill.asyncio
import waybill.testing

ALCHEMY_SCHEMES = {
    False: {"sqlite": "sqlite", "mysql": "mysql+pymysql", "postgres": "postgresql+psycopg"},
    True: {"sqlite": "sqlite+aiosqlite", "mysql": "mysql+aiomysql", "postgres": "postgresql+asyncpg"},
}


async def settled(value):
    return await value if inspect.isawaitable(value) else value


def mysql_options(url, database="database"):
    parts = urlsplit(url)
    return {"host": parts.hostname, "port": parts.port, "user": parts.username, "password": parts.password,
            database: parts.path[1:], "charset": "utf8mb4"}


def alchemy_engine(url, is_async=False, **options):
    import sqlalchemy.ext.asyncio

    scheme, _, rest = url.partition(":")
    create = sqlalchemy.ext.asyncio.create_async_engine if is_async else sqlalchemy.create_engine
    engine = create(f"{ALCHEMY_SCHEMES[is_async][scheme]}:{'///' if scheme == 'sqlite' else ''}{rest}", **options)
    if scheme == "sqlite":
        waybill.configure_sqlite(engine)
    return engine


def django_database(url):
    from waybill.django import SQLITE_OPTIONS

    parts = urlsplit(url)
    if parts.scheme == "sqlite":
        return {"ENGINE": "django.db.backends.sqlite3", "NAME": parts.path, "OPTIONS": SQLITE_OPTIONS}
    return {"ENGINE": "django.db.backends." + {"mysql": "mysql", "postgres": "postgresql"}[parts.scheme],
            "NAME": parts.path[1:], "HOST": parts.hostname, "PORT": parts.port, "USER": parts.username,
            "PASSWORD": parts.password or ""}


class Client:
    """A driver's own connection. Between transactions it is in autocommit mode, as a careless user's is."""

    is_async = False
    placeholder = "%s"

    def __init__(self, driver, url):
        self.driver, self.url, self.connection = driver, url, None
        self.api = waybill.asyncio if self.is_async else waybill
        self.outbox = self.api.Outbox()

    async def connect(self):
        module = importlib.import_module({"mysqlclient": "MySQLdb"}.get(self.driver, self.driver))
        if self.url.startswith("mysql"):
            self.connection = module.connect(**mysql_options(self.url), autocommit=True)
        else:
            self.connection = module.connect(self.url)
            self.connection.autocommit = True

    def execute(self, sql, values=None):
        with self.connection.cursor() as cursor:
            cursor.execute(sql, values)

    async def run(self, sql):
        await settled(self.execute(sql))

    async def begin(self):
        if self.driver == "mysqlclient":
            self.connection.autocommit(False)
        else:
            await settled(self.execute("BEGIN IMMEDIATE" if self.url.startswith("sqlite") else "BEGIN"))

    async def begin_serializable(self):
        """On MySQL no variable of the session shows a level that is set so."""
        statements = ["SET TRANSACTION ISOLATION LEVEL SERIALIZABLE", "BEGIN"]
        for sql in statements if self.url.startswith("mysql") else reversed(statements):
            await settled(self.execute(sql))

    async def end(self, verb):
        await settled(self.execute(verb))
        if self.driver == "mysqlclient":
            self.connection.autocommit(True)

    async def close(self):
        await settled(self.connection.close())

    async def append(self, event, **options):
        return await settled(self.api.Outbox(**options).append(self.connection, event))

    async def append_all(self, events, **options):
        return await settled(self.api.Outbox(**options).append_all(self.connection, events))

    async def consume_once(self, consumer, event_no, origin=None):
        return await settled(self.api.consume_once(self.connection, consumer, event_no, origin))

    async def create_schema(self, *preset):
        await settled(self.api.create_schema(self.connection, *preset))

    async def events(self):
        events = waybill.testing.events_async if self.is_async else waybill.testing.events
        return await settled(events(self.connection))


class Sqlite3(Client):
    placeholder = "?"

    async def connect(self):
        self.connection = sqlite3.connect(urlsplit(self.url).path, isolation_level=None)
        waybill.configure_sqlite(self.connection)

    def execute(self, sql, values=()):
        self.connection.execute(sql, values)


class Aiosqlite(Client):
    is_async, placeholder = True, "?"

    async def connect(self):
        import aiosqlite

        self.connection = await aiosqlite.connect(urlsplit(self.url).path, isolation_level=None)
        await waybill.asyncio.configure_sqlite(self.connection)

    async def execute(self, sql, values=()):
        await self.connection.execute(sql, values)


class AsyncCursors(Client):
    is_async = True

    async def connect(self):
        if self.driver == "aiomysql":
            import aiomysql

            options = mysql_options(self.url, "db")
            self.connection = await aiomysql.connect(**options, autocommit=True, cursorclass=aiomysql.DictCursor)
        else:
            import psycopg

            rows = psycopg.rows.dict_row
            self.connection = await psycopg.AsyncConnection.connect(self.url, autocommit=True, row_factory=rows)

    async def execute(self, sql, values=None):
        async with self.connection.cursor() as cursor:
            await cursor.execute(sql, values)


class Asyncpg(Client):
    is_async, placeholder = True, "${}"

    async def connect(self):
        import asyncpg

        self.connection = await asyncpg.connect(self.url)

    async def execute(self, sql, values=()):
        await self.connection.execute(sql, *values)


class Alchemy(Client):
    """A Session in a transaction, and a Connection under AUTOCOMMIT between transactions."""

    async def connect(self):
        self.engine = alchemy_engine(self.url, self.is_async)
        self.placeholder = {"qmark": "?", "numeric_dollar": "${}"}.get(self.engine.dialect.paramstyle, "%s")
        self.careless = await settled(self.engine.execution_options(isolation_level="AUTOCOMMIT").connect())
        self.connection = self.careless

    async def begin(self):
        from sqlalchemy.ext.asyncio import AsyncSession
        from sqlalchemy.orm import Session

        self.connection = (AsyncSession if self.is_async else Session)(self.engine)

    def execute(self, sql, values=None):
        self.connection.connection().exec_driver_sql(sql, values)

    async def end(self, verb):
        await settled(getattr(self.connection, verb.lower())())
        await settled(self.connection.close())
        self.connection = self.careless

    async def close(self):
        await settled(self.connection.close())
        await settled(self.careless.close())
        await settled(self.engine.dispose())


class AsyncAlchemy(Alchemy):
    is_async = True

    async def execute(self, sql, values=None):
        await (await self.connection.connection()).exec_driver_sql(sql, values)


class Django(Client):
    """Django refuses to block in an event loop, so this client must run outside one."""

    aliases = (f"db{number}" for number in itertools.count())

    async def connect(self):
        import django
        from django.conf import settings
        from django.db import connections

        if not settings.configured:
            settings.configure(INSTALLED_APPS=["waybill.django"], TIME_ZONE=None)
            django.setup()
        alias = next(self.aliases)
        connections.settings[alias] = connections.configure_settings({"default": django_database(self.url)})["default"]
        self.connection = connections[alias]

    async def begin(self):
        from django.db import transaction

        self.atomic = transaction.atomic(self.connection.alias)
        self.atomic.__enter__()

    async def end(self, verb):
        self.connection.set_rollback(verb == "ROLLBACK")
        self.atomic.__exit__(None, None, None)


KINDS = {"sqlite3": Sqlite3, "aiosqlite": Aiosqlite, "aiomysql": AsyncCursors, "psycopg-async": AsyncCursors,
         "asyncpg": Asyncpg, "sqlalchemy": Alchemy, "sqlalchemy-async": AsyncAlchemy, "django": Django}


def client_for(driver, url):
    return KINDS.get(driver, Client)(driver, url)


def complete(runner, client, coroutine):
    """Runs a coroutine that uses the client. Without asyncio it never waits, and needs no event loop."""
    if client.is_async:
        return runner.run(coroutine)
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("a call without asyncio has waited")
