import asyncio
import re
import sqlite3
import unittest
from contextlib import closing

import sqlalchemy
import waybill
import waybill.asyncio
import waybill.testing
from opentelemetry import trace
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker

from tests.integration.clients import stores
from tests.integration.clients.python.clients import alchemy_engine
from tests.integration.clients.python.support import database, event, servers

outbox = waybill.Outbox()


class Base(orm.DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)


def inserted_tables(engine):
    tables = []

    @sqlalchemy.event.listens_for(engine, "before_cursor_execute")
    def note(connection, cursor, sql, *_):
        tables.extend(re.findall(r"INSERT INTO (\w+)", sql))

    return tables


class Alchemy(unittest.TestCase):
    def engine(self, kind, **options):
        engine = alchemy_engine(database(kind), **options)
        self.addCleanup(engine.dispose)
        Base.metadata.create_all(engine)
        return engine

    def test_append_flushes_the_sessions_pending_objects_before_it_inserts_the_event(self):
        for kind in servers():
            with self.subTest(kind):
                engine = self.engine(kind)
                tables, session = inserted_tables(engine), orm.scoped_session(orm.sessionmaker(engine, autoflush=False))
                self.addCleanup(session.remove)
                session.add(Order())
                outbox.append(session, event())
                session.rollback()
                lock = ["waybill_lock"] if kind != "sqlite" else []
                self.assertEqual(tables, ["orders", *lock, "biz_outbox_event"])

    def test_an_async_session_is_flushed_first_and_has_the_trace_of_its_task(self):
        async def append():
            engine = alchemy_engine(database("sqlite"), True)
            tables = inserted_tables(engine.sync_engine)
            session = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)
            session.add(Order())
            with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(1, 2, False))):
                await waybill.asyncio.Outbox().append(session, event())
            stored = await waybill.testing.events_async(session)
            await session.remove()
            await engine.dispose()
            return tables, int(stored[-1].trace_id, 16)

        self.engine("sqlite")
        self.assertEqual(asyncio.run(append()), (["orders", "biz_outbox_event"], 1))

    def test_the_id_generator_is_called_after_the_session_is_flushed(self):
        engine = self.engine("sqlite")
        tables = inserted_tables(engine)
        with orm.Session(engine) as session:
            session.add(Order())
            waybill.Outbox(id_generator=lambda: tables.append("an id") or 10**9).append(session, event())
        self.assertEqual(tables, ["orders", "an id", "biz_outbox_event"])

    def test_append_is_refused_when_the_sessions_work_is_on_another_bind(self):
        with orm.Session(self.engine("sqlite"), binds={Order: self.engine("postgres")}) as session:
            session.add(Order())
            self.assertRaises(waybill.NoTransactionError, outbox.append, session, event())
            self.assertEqual(outbox.append(session.connection({"mapper": Order}), event()).status, "inserted")

    def test_append_accepts_a_session_that_has_used_no_bind_or_only_its_default_one(self):
        with orm.Session(self.engine("sqlite"), binds={Order: self.engine("postgres")}) as session:
            session.begin()
            outbox.append(session, event())
            session.add(Order())
            outbox.append(session, event())

    def test_an_append_in_an_after_commit_hook_raises_an_error(self):
        with orm.Session(self.engine("sqlite")) as session:
            sqlalchemy.event.listen(session, "after_commit", lambda _: outbox.append(session, event()))
            session.add(Order())
            self.assertRaises(sqlalchemy.exc.InvalidRequestError, session.commit)

    def test_rolling_back_a_savepoint_removes_its_event(self):
        for kind in servers():
            with self.subTest(kind), self.engine(kind).connect() as connection:
                new = event()
                with connection.begin_nested() as savepoint:
                    outbox.append(connection, new)
                    savepoint.rollback()
                self.assertEqual(outbox.append(connection, new).status, "inserted")

    def test_an_engine_in_autocommit_is_refused(self):
        for kind in servers():
            with self.subTest(kind), orm.Session(self.engine(kind, isolation_level="AUTOCOMMIT")) as session:
                with session.begin():
                    self.assertRaises(waybill.NoTransactionError, outbox.append, session, event())

    def test_a_transaction_on_sqlite_has_the_write_lock_before_it_reads(self):
        engine = self.engine("sqlite")
        with engine.begin(), closing(sqlite3.connect(engine.url.database, timeout=0)) as other:
            self.assertRaisesRegex(sqlite3.OperationalError, "locked", other.execute, "BEGIN IMMEDIATE")

    def test_a_rollback_removes_the_event_even_on_an_unconfigured_sqlite_engine(self):
        engine, new = sqlalchemy.create_engine(self.engine("sqlite").url), event()
        self.addCleanup(engine.dispose)
        for _ in range(2):
            with engine.connect() as connection:
                self.assertEqual(outbox.append(connection, new).status, "inserted")

    def test_create_schema_works_inside_a_transaction(self):
        for kind in ("sqlite", "postgres"):
            with self.subTest(kind), stores.empty_database(servers()[kind]) as url:
                engine = alchemy_engine(url)
                with engine.begin() as connection:
                    waybill.create_schema(connection)
                engine.dispose()
                self.assertIn('"changes":[]', stores.waybill("init", url, "--dry-run", "--json").replace(" ", ""))
