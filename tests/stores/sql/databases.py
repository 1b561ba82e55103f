"""The tables of `waybill init` on each database, behind one way to run a statement."""

import contextlib
import datetime
import itertools
import json
import os
import re
import sqlite3
import subprocess
import tempfile
import zlib

import psycopg2
import pymysql

from tests import ROOT
from tests.stores.sql.world import DAY, NOW, Day, Time
from tests.support.testkit import changed, connect

SQL = ROOT / "sql"
EPOCH = datetime.datetime(1970, 1, 1)
MICROSECOND = datetime.timedelta(microseconds=1)


def statements(dialect):
    return {name: " ".join(re.sub(r"(?m)^--.*|\{past_snapshot\}", "", text).split())
            for path in sorted([*(SQL / dialect / "queries").glob("*.sql"), *(SQL / "common").glob("*.sql")])
            for name, text in (part.split("\n", 1) for part in path.read_text().split("\n-- name: ")[1:])}


def date_of(day):
    return (EPOCH + datetime.timedelta(days=day)).date().isoformat()


class Refused(Exception):
    """Sound SQL that never ends, fails on these rows or does not fit the partial index that it names."""


class Sqlite:
    name = "SQLite"
    names = {"day": f"(create_time / {DAY})", "stat_day": "(strftime('%s', stat_date) / 86400)",
             "date": "date(?1 * 86400, 'unixepoch')", "until": "date(?2 * 86400, 'unixepoch')", "horizon": "?1",
             "finished_before": "update_time < ?1"}  # tests/stores/times has the other units.

    def __init__(self, path):
        self.connection = connect(f"sqlite:{path}", cached_statements=2000)
        self.connection.create_function("waybill_partition", 1, lambda text: zlib.crc32(text.encode()) % 64)

    def run(self, text, values=()):
        steps = itertools.count()
        self.connection.set_progress_handler(lambda: next(steps) > 10, 100_000)
        try:
            rows = self.connection.execute(text, [date_of(v) if isinstance(v, Day) else v for v in values])
        except sqlite3.Error as error:
            if isinstance(error, sqlite3.IntegrityError) or str(error) in ("no query solution", "interrupted"):
                raise Refused(error) from error
            raise
        return rows.fetchall()


class Mysql:
    names = {"day": "(TO_DAYS(create_time) - 719528)", "stat_day": "(TO_DAYS(stat_date) - 719528)",
             "date": "FROM_DAYS(? + 719528)", "horizon": "UTC_TIMESTAMP(6)"}

    def __init__(self, url):
        self.cursor = connect(url, database=None, autocommit=False).cursor()
        self.name = self.run("SELECT VERSION()")[0][0]
        self.run(f"SET time_zone = '+00:00', timestamp = {NOW // 1_000_000}")

    def run(self, text, values=()):
        values = [EPOCH + v * MICROSECOND if isinstance(v, Time) else date_of(v) if isinstance(v, Day) else v
                  for v in values]
        try:
            self.cursor.execute(text.replace("%", "%%").replace("?", "%s"), values)
        except pymysql.Error as error:
            if isinstance(error, pymysql.IntegrityError) or error.args[0] == pymysql.constants.ER.SUBQUERY_NO_1_ROW:
                raise Refused(error) from error
            raise
        return [tuple((v - EPOCH) // MICROSECOND if isinstance(v, datetime.datetime) else v for v in row)
                for row in self.cursor.fetchall()]


def postgres_fragments():
    """The parts that the store puts into all of its statements, from the table in its source."""
    source = (SQL.parent / "backends/src/postgres/postgres_statement.cpp").read_text()
    return {name: "".join(re.findall(r'"([^"]*)"', text))
            for name, text in re.findall(r'\{"(\w+)",\s*((?:"[^"]*"\s*)+)\}', source)}


class Postgres:
    """Values have the types that the store binds them with. `floor` stands for both lower bounds of its scans."""

    name = "PostgreSQL"

    def __init__(self, url):
        self.names = {**postgres_fragments(), "floor": "0", "horizon": "$now", "visible": "coalesce(t.deleted, 0) = 0"}
        self.connection = connect(url, options="-c TimeZone=UTC -c jit=off")
        self.cursor = self.connection.cursor()

    def literal(self, value):
        if isinstance(value, Time):
            return f"'{EPOCH + value * MICROSECOND}'::timestamptz"
        if isinstance(value, Day):
            return f"'{date_of(value)}'"
        return f"({value}::bigint)" if isinstance(value, int) else self.cursor.mogrify("%s", [value]).decode()

    def run(self, text, values=()):
        places = itertools.count()
        text = re.sub(r"\?|\$(\d+)",
                      lambda found: self.literal(values[int(found[1]) - 1 if found[1] else next(places)]),
                      text.replace("$now", self.literal(NOW)))
        # An error would end the transaction that holds the world.
        guarded = not re.match("BEGIN|SAVEPOINT|ROLLBACK|RELEASE", text)
        try:
            self.cursor.execute("SAVEPOINT statement; " * guarded + text)
        except psycopg2.Error as error:
            self.cursor.execute("ROLLBACK TO statement")
            if isinstance(error, (psycopg2.IntegrityError, psycopg2.errors.CardinalityViolation)):
                raise Refused(error) from error
            raise
        return [tuple((v.replace(tzinfo=None) - EPOCH) // MICROSECOND if isinstance(v, datetime.datetime)
                      else int(v) if isinstance(v, bool) else json.dumps(v) if isinstance(v, dict) else v for v in row)
                for row in (self.cursor.fetchall() if self.cursor.description else [])]


def sqlite(command):
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([command, "init", "--quiet", "--store", f"sqlite:{folder}/a.db?indexes=full"], check=True)
        database = Sqlite(f"{folder}/a.db")
        for index in ("order_index", "held_index", "published_index"):
            database.run(statements("sqlite")[index])
        database.run("CREATE TABLE sample (a INT PRIMARY KEY, b INT)")
        database.run("CREATE INDEX partial ON sample (b) WHERE b > 0")
        database.run("UPDATE waybill_schema SET applied = version")
        yield database


def mysql(command):
    ours, theirs = (f"waybill_guards_{os.getpid()}_{n}" for n in (1, 2))
    for url in os.environ["WAYBILL_TEST_MYSQL"].split():
        database = Mysql(url)
        with contextlib.ExitStack() as end:
            for name in (theirs, ours):  # a table of another database must not be taken for ours
                database.run(f"CREATE DATABASE {name} CHARACTER SET utf8mb4")
                end.callback(database.run, f"DROP DATABASE {name}")
                database.run(f"CREATE TABLE {name}.sample (a INT PRIMARY KEY, b INT) COLLATE utf8mb4_bin")
            database.run(f"CREATE TABLE {theirs}.elsewhere (a INT)")
            subprocess.run([command, "init", "--quiet", "--store", changed(url, database=ours)], check=True)
            database.run(f"USE {ours}")
            yield database


def postgres(command):
    server, name = os.environ["WAYBILL_TEST_POSTGRES"], f"waybill_guards_{os.getpid()}"
    url, admin = changed(server, database=name), Postgres(server).cursor
    admin.execute(f"CREATE DATABASE {name}")
    try:
        subprocess.run([command, "init", "--quiet", "--store", url], check=True)
        yield Postgres(url)
    finally:
        admin.execute(f"DROP DATABASE {name} WITH (FORCE)")
