"""What differs between drivers: transactions, errors, the application's settings, and races."""

import asyncio
import dataclasses
import itertools
import json
import pickle
import re
import sqlite3
import unittest
import warnings
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime

import asyncpg
import psycopg
import pymysql
import waybill
import waybill.asyncio
import waybill.testing

from tests.integration.clients import stores
from tests.integration.clients.python.clients import mysql_options
from tests.integration.clients.python.python_agent import ALL_DRIVERS
from tests.integration.clients.python.support import Blocking, database, event, servers

outbox = waybill.Outbox()


def drivers():
    """The vectors use only a few of these. Django has tests of its own."""
    return [(kind, name) for kind in servers() for name in ALL_DRIVERS[stores.DIALECTS[kind]] if name != "django"]


class EveryDriver(unittest.TestCase):
    def test_every_driver_reports_duplicates_and_conflicts_and_needs_a_transaction(self):
        # aiomysql turns the note of INSERT IGNORE into a warning.
        warnings.filterwarnings("ignore", "Duplicate entry")
        for kind, driver in drivers():
            with self.subTest(kind=kind, driver=driver), Blocking(driver, database(kind)) as client:
                new = event({"a": "100% ?"}, not_before=datetime(2040, 1, 1, 0, 0, 0, 7, UTC))
                self.assertRaises(waybill.NoTransactionError, client.append, new)
                self.assertRaises(waybill.NoTransactionError, client.consume_once, "billing", new.no)
                for end in ("ROLLBACK", "COMMIT"):
                    client.begin()
                    results = [client.append(new).status for _ in range(2)]
                    with self.assertRaisesRegex(waybill.EventConflictError, f"{new.no}.*topic"):
                        client.append(dataclasses.replace(new, topic=""))
                    consumed = [client.consume_once("billing", new.no, origin) for origin in ("eu", "eu", "us", None)]
                    client.end(end)
                    self.assertEqual(results, ["inserted", "duplicate"])
                    self.assertEqual(consumed, [True, False, True, False])
                self.assertEqual([(one.data, one.not_before) for one in client.stored(new)],
                                 [(new.data, new.not_before)])

    def test_append_all_uses_the_given_and_the_generated_ids(self):
        for kind in servers():
            url, ids = self.enterContext(stores.empty_database(servers()[kind])), itertools.count(2**62)
            stores.waybill("init", url)
            for driver in (name for of, name in drivers() if of == kind):
                with self.subTest(kind=kind, driver=driver), Blocking(driver, url) as client:
                    old, new = event(), event({"a": "100% ?"}, headers={"a": 1}, version=2, id=next(ids))
                    client.begin()
                    client.append(old, id_generator=ids.__next__)
                    results = client.append_all(iter([old, new, new]), id_generator=ids.__next__)
                    client.end("COMMIT")
                    self.assertEqual([one.status for one in results], ["duplicate", "inserted", "duplicate"])
                    self.assertEqual([(one.id, one.data, one.version) for one in client.stored(new)],
                                     [(new.id, new.data, 2)])
                    self.assertIsNone(old.id)

    def test_missing_tables_raise_no_tables_error(self):
        urls = {kind: self.enterContext(stores.empty_database(server)) for kind, server in servers().items()}
        for kind, driver in drivers():
            with self.subTest(kind=kind, driver=driver), Blocking(driver, urls[kind]) as client:
                client.begin()
                self.assertRaises(waybill.NoTablesError, client.append, event())
                client.end("ROLLBACK")


class Settings(unittest.TestCase):
    def sqlite(self):
        return self.enterContext(closing(sqlite3.connect(database("sqlite").removeprefix("sqlite:"))))

    def test_configure_sqlite_sets_wal_mode_and_the_other_pragmas(self):
        db = self.sqlite()
        waybill.configure_sqlite(db)
        names = ("busy_timeout", "journal_mode", "synchronous", "wal_autocheckpoint")
        self.assertEqual([db.execute(f"PRAGMA {name}").fetchone()[0] for name in names], [5000, "wal", 2, 0])

    def test_append_works_in_a_transaction_that_the_driver_begins_implicitly(self):
        connections = (self.sqlite(), pymysql.connect(**mysql_options(database("mariadb"))),
                       psycopg.connect(database("postgres")))
        for connection in connections:
            with self.subTest(type(connection)), closing(connection):
                new = event()
                for _ in range(2):
                    self.assertEqual(outbox.append(connection, new).status, "inserted")
                    connection.rollback()

    def test_append_ignores_the_row_and_text_factories_of_sqlite3(self):
        db, new = self.sqlite(), event()
        db.row_factory, db.text_factory = lambda cursor, row: object(), bytes
        self.assertEqual([outbox.append(db, new).status for _ in range(2)], ["inserted", "duplicate"])

    def test_the_json_codec_of_an_asyncpg_pool_does_not_serialise_again(self):
        def init(connection):
            return connection.set_type_codec("json", schema="pg_catalog", encoder=json.dumps, decoder=json.loads)

        async def stored():
            async with asyncpg.create_pool(database("postgres"), min_size=1, init=init) as pool:
                async with pool.acquire() as connection, connection.transaction():
                    await waybill.asyncio.Outbox().append(connection, event({"a": 1}))
                    return (await waybill.testing.events_async(connection))[-1]

        self.assertEqual(asyncio.run(stored()).data, {"a": 1})

    def test_a_connection_in_psycopg_pipeline_mode_is_refused(self):
        with closing(psycopg.connect(database("postgres"))) as connection, connection.pipeline():
            self.assertRaisesRegex(waybill.WaybillError, "pipeline", waybill.consume_once, connection, "billing", "E")

    def test_a_character_set_that_damages_text_is_refused(self):
        with pymysql.connect(**{**mysql_options(database("mariadb")), "charset": "latin1"}) as connection:
            self.assertRaisesRegex(waybill.WaybillError, "latin1.*utf8mb4", outbox.append, connection, event())

    def test_other_driver_errors_are_raised_unchanged(self):
        with pymysql.connect(**mysql_options(database("mariadb"))) as connection:
            connection.query("START TRANSACTION READ ONLY")
            self.assertRaises(pymysql.OperationalError, outbox.append, connection, event())

    def test_a_cursor_or_an_async_connection_raises_type_error(self):
        self.assertRaisesRegex(TypeError, "sqlite3.Cursor", outbox.append, self.sqlite().cursor(), event())
        with Blocking("aiosqlite", database("sqlite")) as other:
            self.assertRaisesRegex(TypeError, "waybill.asyncio", outbox.append, other.client.connection, event())


class Tables(unittest.TestCase):
    def client(self, kind, sql="", options=""):
        url = self.enterContext(stores.empty_database(servers()[kind]))
        stores.waybill("init", url + options)
        if sql:
            stores.run_sql(url, sql)
        client = self.enterContext(Blocking("psycopg" if kind == "postgres" else "pymysql", url))
        client.begin()
        return client

    def test_append_all_reports_conflicts_when_the_collation_ignores_case(self):
        client = self.client("mariadb", "ALTER TABLE biz_outbox_event MODIFY event_no VARCHAR(64) NOT NULL "
                                        "COLLATE utf8mb4_general_ci")
        for numbers, taken in (("aAb", "A"), ("cB", "B")):
            with self.assertRaises(waybill.EventConflictError) as caught:
                client.append_all([dataclasses.replace(event(), no=no) for no in numbers])
            copy = pickle.loads(pickle.dumps(caught.exception))
            self.assertEqual((copy.event_no, copy.field), (taken, "event_no"))
        self.assertEqual([one.no for one in client.events()], ["a", "b", "c"])

    def test_append_all_fails_rather_than_reorder_events_when_the_id_sequence_is_behind(self):
        client = self.client("postgres")
        client.append_all([event(id=1), event(id=3)])
        self.assertEqual(client.append(event()).status, "inserted")
        self.assertRaises(psycopg.errors.UniqueViolation, client.append_all, [event(), event()])

    def test_append_all_names_the_event_whose_json_mariadb_refuses(self):
        client = self.client("mariadb", options="?payload=json")
        for text in ("[" * 32 + "]" * 32, r'"\ud83d"'):
            events = [event([[1]]), event(waybill.RawJSON(text)), event()]
            self.assertRaisesRegex(waybill.InvalidEventError, events[1].no, client.append_all, events)

    def test_only_the_first_event_with_a_json_number_that_mysql_rounds_is_logged(self):
        kept = event(waybill.RawJSON('[18446744073709551615,0.30000000000000004,1.500000000000000000,'
                                     '"1.123456789012345678"]'))
        client = self.client("mysql9", options="?payload=json")
        for text in ("12345678901234567.89", "[18446744073709551616]", '{"a":-1.123456789012345678e-3}'):
            with self.subTest(text):
                own, rounded = waybill.Outbox(), event(waybill.RawJSON(text))
                with self.assertLogs("waybill") as logs:
                    own.append_all(client.client.connection, [kept, rounded])
                    own.append(client.client.connection, event(rounded.data))
                self.assertEqual([one.args for one in logs.records], [(rounded.no,)])

    def test_a_new_table_keeps_the_digits_without_a_warning(self):
        client, text = self.client("mysql9"), "12345678901234567.89"
        with self.assertNoLogs("waybill"):
            client.append(event(waybill.RawJSON(text)))
        self.assertEqual(client.events()[0].raw_data, text)


class Races(unittest.TestCase):
    def is_blocked(self, url, connection):
        if url.startswith("postgres"):
            pid = connection.info.backend_pid
            return stores.run_sql(url, f"SELECT 1 FROM pg_locks WHERE NOT granted AND pid = {pid}")
        # MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
        return re.search(rf"^{connection.thread_id()}\t.*\bINSERT", stores.run_sql(url, "SHOW PROCESSLIST"), re.M)

    def wait_until_blocked(self, url, connection, pending):
        stores.eventually(lambda: pending.done() or self.is_blocked(url, connection), "the append to wait")

    def race(self, kind, isolation, end, **change):
        """Returns the result of an append that waits for another transaction's, which ends with `end`."""
        url, new = database(kind), event()
        driver = "psycopg" if kind == "postgres" else "pymysql"
        with Blocking(driver, url) as second, ThreadPoolExecutor(1) as pool, Blocking(driver, url) as first:
            scope = "SESSION CHARACTERISTICS AS" if kind == "postgres" else "SESSION"
            second.client.execute(f"SET {scope} TRANSACTION ISOLATION LEVEL {isolation}")
            first.begin()
            second.begin()
            first.append(new)
            pending = pool.submit(second.append, dataclasses.replace(new, **change))
            self.wait_until_blocked(url, second.client.connection, pending)
            first.end(end)
            result = pending.result()
            second.end("COMMIT")
            self.assertEqual(len(second.stored(new)), 1)
            return result.status

    def test_concurrent_appends_of_one_event_number_give_inserted_duplicate_or_conflict(self):
        for kind in servers().keys() - {"sqlite"}:
            for isolation in ("READ COMMITTED", "REPEATABLE READ"):
                with self.subTest(kind=kind, isolation=isolation):
                    self.assertEqual(self.race(kind, isolation, "ROLLBACK"), "inserted")
                    if (kind, isolation) == ("postgres", "REPEATABLE READ"):
                        self.assertRaises(psycopg.errors.SerializationFailure, self.race, kind, isolation, "COMMIT")
                        continue
                    self.assertEqual(self.race(kind, isolation, "COMMIT"), "duplicate")
                    self.assertRaises(waybill.EventConflictError, self.race, kind, isolation, "COMMIT", data=1)

    def test_the_inbox_sees_an_origin_that_was_committed_after_its_snapshot(self):
        for kind in servers().keys() & {"mariadb", "mysql9"}:
            url, no = database(kind), event().no
            with self.subTest(kind), Blocking("pymysql", url) as late, Blocking("pymysql", url) as other:
                late.begin()
                late.events()
                other.begin()
                self.assertTrue(other.consume_once("billing", no, "eu"))
                other.end("COMMIT")
                self.assertTrue(late.consume_once("billing", no, "us"))

    def test_append_all_detects_duplicates_committed_before_and_after_its_snapshot(self):
        for kind in ("mariadb", "mysql9"):
            url, (early, late, new) = database(kind), (event() for _ in range(3))
            with self.subTest(kind), Blocking("pymysql", url) as writer, Blocking("pymysql", url) as other:
                for one in (early, late):
                    other.begin()
                    other.append(one)
                    other.end("COMMIT")
                    if one is early:
                        writer.begin()
                        writer.events()
                results = writer.append_all([late, new, early])
                self.assertEqual([one.status for one in results], ["duplicate", "inserted", "duplicate"])

    def test_no_row_is_committed_alone_after_a_deadlock_has_ended_the_transaction(self):
        url = database("mariadb")
        stores.run_sql(url, "CREATE TABLE stock (id INT PRIMARY KEY); INSERT INTO stock VALUES (1), (2)")
        lock = "SELECT * FROM stock WHERE id = {} FOR UPDATE".format
        for driver in ("pymysql", "aiomysql"):
            with self.subTest(driver), Blocking(driver, url) as loser, Blocking("pymysql", url) as winner, \
                    ThreadPoolExecutor(1) as pool:
                loser.begin()
                loser.run(lock(1))
                winner.begin()
                winner.run("DELETE FROM stock WHERE id = 2")  # The server gives up the transaction with fewer changes.
                waiting = pool.submit(winner.run, lock(1))
                self.assertRaisesRegex(pymysql.OperationalError, "Deadlock", loser.run, lock(2))
                waiting.result()
                self.assertRaises(waybill.NoTransactionError, loser.append, event())
                winner.end("ROLLBACK")
