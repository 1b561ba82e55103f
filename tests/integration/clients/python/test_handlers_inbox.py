"""A handler's transaction with the inbox, on every driver. Django has tests of its own."""

import asyncio
import contextlib
import sqlite3
import unittest
import warnings
from collections.abc import Iterator
from functools import partial
from typing import Any

import aiomysql
import aiosqlite
import asyncpg
import MySQLdb
import psycopg
import psycopg2
import pymysql
import sqlalchemy
import waybill
import waybill.asyncio
from sqlalchemy.ext.asyncio import async_sessionmaker
from sqlalchemy.orm import sessionmaker

from tests.integration.clients import stores
from tests.integration.clients.python.clients import alchemy_engine, mysql_options
from tests.integration.clients.python.handling import DEAD, SUCCEEDED, add, column, new_store, outcomes, settings
from tests.integration.clients.python.support import servers


def statements(url: str, event: waybill.HandlerEvent) -> Iterator[str]:
    """Yields the statements of a handler that swallows their errors."""
    yield f"INSERT INTO handled VALUES ('{event.no}')"
    if event.no == "3-raises":
        raise KeyError
    if event.no == "4-spoils":
        # Elsewhere only a few errors end the transaction, such as a deadlock.
        yield "SELECT 1 / 0" if url.startswith("postgres") else "ROLLBACK"


def handle(url: str, event: waybill.HandlerEvent, db: Any) -> None:
    for sql in statements(url, event):
        with contextlib.suppress(Exception):
            db.cursor().execute(sql) if hasattr(db, "cursor") else db.execute(sqlalchemy.text(sql))


async def handle_async(url: str, event: waybill.HandlerEvent, db: Any) -> None:
    for sql in statements(url, event):
        with contextlib.suppress(Exception):
            target = db if hasattr(db, "execute") else await db.cursor()
            await target.execute(sqlalchemy.text(sql) if hasattr(db, "run_sync") else sql)


@contextlib.contextmanager
def lent_in_autocommit(url: str) -> Iterator[Any]:
    with contextlib.closing(psycopg2.connect(url)) as connection:
        connection.autocommit = True
        yield connection


def plain_drivers(url: str) -> list[Any]:
    if url.startswith("sqlite"):
        return [partial(sqlite3.connect, url[7:], stores.PATIENCE, isolation_level=level) for level in ("", None)]
    if url.startswith("mysql"):
        login = mysql_options(url)
        return [partial(MySQLdb.connect, **login), *(partial(pymysql.connect, **login, autocommit=on) for on in (0, 1))]
    return [partial(psycopg2.connect, url), partial(lent_in_autocommit, url),
            *(partial(psycopg.connect, url, autocommit=on) for on in (False, True))]


async def async_drivers(url: str, stack: contextlib.AsyncExitStack) -> list[Any]:
    if url.startswith("sqlite"):
        return [partial(aiosqlite.connect, url[7:], timeout=stores.PATIENCE)]
    if url.startswith("mysql"):
        pool = await stack.enter_async_context(aiomysql.create_pool(**mysql_options(url, "db"), autocommit=True))
        return [pool.acquire, partial(aiomysql.connect, **mysql_options(url, "db"))]
    pool = await stack.enter_async_context(asyncpg.create_pool(url, min_size=1))
    return [pool.acquire, partial(asyncpg.connect, url), partial(psycopg.AsyncConnection.connect, url)]


class Inbox(unittest.TestCase):
    @contextlib.contextmanager
    def trial(self, url: str, database: object) -> Iterator[None]:
        with self.subTest(url=url, database=database):
            stores.run_sql(url, "DELETE FROM handled; DELETE FROM biz_outbox_event; DELETE FROM biz_event_inbox;"
                                "INSERT INTO biz_event_inbox (consumer, event_no) VALUES ('billing', '2-known')")
            add(url, "1-new", "2-known", "3-raises", "4-spoils")
            yield
            self.assertEqual(outcomes(url), [SUCCEEDED, SUCCEEDED, DEAD, DEAD])
            self.assertEqual(column(url, "event_no", "handled"), ["1-new"])
            self.assertEqual(column(url, "event_no", "biz_event_inbox"), ["1-new", "2-known"])

    def try_plain(self, url: str) -> None:
        engine = alchemy_engine(url)
        self.addCleanup(engine.dispose)
        for store, database in [(engine, None), (sessionmaker(engine), None), *((url, d) for d in plain_drivers(url))]:
            handlers = waybill.Handlers(store, **settings(database=database))
            handlers.on("T", inbox="billing")(partial(handle, url))
            with self.trial(url, database or store), handlers:
                outcomes(url)

    async def try_async(self, url: str) -> None:
        async with contextlib.AsyncExitStack() as stack:
            engine = alchemy_engine(url, is_async=True)
            stack.push_async_callback(engine.dispose)
            for database in (engine, async_sessionmaker(engine), *await async_drivers(url, stack)):
                handlers = waybill.asyncio.Handlers(engine, **settings(database=database))
                handlers.on("T", inbox="billing")(partial(handle_async, url))
                with self.trial(url, database):
                    async with handlers:
                        await asyncio.to_thread(outcomes, url)

    def test_an_event_succeeds_only_if_the_handlers_transaction_commits(self) -> None:
        # aiomysql turns the note of INSERT IGNORE into a warning.
        warnings.filterwarnings("ignore", "Duplicate entry")
        for kind in servers():
            url = new_store(self, kind)
            stores.run_sql(url, "CREATE TABLE handled (event_no VARCHAR(64))")
            self.try_plain(url)
            asyncio.run(self.try_async(url))

    def test_an_event_fails_if_the_commit_of_its_handlers_transaction_is_refused(self) -> None:
        url = new_store(self, "postgres")
        stores.run_sql(url, "CREATE TABLE handled (event_no text UNIQUE DEFERRABLE INITIALLY DEFERRED);"
                            "INSERT INTO handled VALUES ('E1')")
        add(url, "E1", "E2")
        handlers = waybill.Handlers(url, **settings(database=partial(psycopg.connect, url)))
        handlers.on("T", inbox="billing")(partial(handle, url))
        with handlers:
            self.assertEqual(outcomes(url), [DEAD, SUCCEEDED])
