"""The application's databases: sessions, catalogues, and the servers that replicate."""

import sqlite3
import threading
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2
import pymysql

from tests.trials.soak.processes import Process  # noqa: F401
from tests.trials.soak.soak import find_servers, start_server  # noqa: F401
from tests.trials.soak.stores import ON_SERVERS, Sqlite  # noqa: F401
from tests.support import testkit
from tests.support.testkit import (  # noqa: F401
    PATIENCE, TOOLS, WaitedInVain, changed, eventually, kind_of, new_folder, postgres_program, run, unique_name)

ERRORS = (sqlite3.Error, pymysql.Error, psycopg2.Error)
DIALECTS = {"sqlite": "sqlite", "mariadb": "mysql", "mysql9": "mysql", "postgres": "postgres"}
# Each row is an object's kind, its name, and the table that it belongs to.
CATALOGUES = {
    "sqlite": "SELECT type, name, tbl_name FROM sqlite_schema WHERE name NOT LIKE 'sqlite%'",
    "mysql": """
        SELECT IF(table_type = 'VIEW', 'view', 'table'), table_name, table_name FROM information_schema.tables
        WHERE table_schema = DATABASE()
        UNION SELECT 'index', index_name, table_name FROM information_schema.statistics WHERE table_schema = DATABASE()
        UNION SELECT 'trigger', trigger_name, event_object_table FROM information_schema.triggers
        WHERE trigger_schema = DATABASE()
        UNION SELECT 'function', routine_name, '' FROM information_schema.routines WHERE routine_schema = DATABASE()
        UNION SELECT 'event', event_name, '' FROM information_schema.events WHERE event_schema = DATABASE()""",
    # What the server had before any user came has an oid below 16384.
    "postgres": """
        SELECT CASE relkind WHEN 'r' THEN 'table' WHEN 'i' THEN 'index' WHEN 'S' THEN 'sequence' ELSE 'view' END,
            relname::text, COALESCE((SELECT indrelid FROM pg_index WHERE indexrelid = c.oid),
                (SELECT refobjid FROM pg_depend WHERE objid = c.oid AND relkind = 'S' AND deptype IN ('a', 'i')),
                c.oid)::regclass::text
        FROM pg_class AS c WHERE oid >= 16384 AND relnamespace <> 'pg_toast'::regnamespace
        UNION SELECT 'trigger', tgname, tgrelid::regclass::text FROM pg_trigger WHERE NOT tgisinternal
        UNION SELECT 'function', proname, '' FROM pg_proc WHERE oid >= 16384
        UNION SELECT 'type', typname, '' FROM pg_type WHERE oid >= 16384 AND typtype IN ('d', 'e', 'r')
        UNION SELECT 'schema', nspname, '' FROM pg_namespace WHERE oid >= 16384
        UNION SELECT 'extension', extname, '' FROM pg_extension WHERE oid >= 16384""",
}


class Refused(AssertionError):
    """The database, or one of its tools, has refused what the application asked for."""


class Session(testkit.Session):
    """It waits for no lock for ever, and raises Refused instead of the drivers' errors."""

    def __init__(self, url):
        scheme = urlsplit(url).scheme
        options = {"sqlite": {"check_same_thread": False}, "mysql": {"tls": False, "read_timeout": PATIENCE}}
        super().__init__(url, **options.get(scheme, {"options": f"-c lock_timeout={PATIENCE}s"}))
        self.mark = "?" if scheme == "sqlite" else "%s"
        if scheme == "sqlite":
            self.connection.execute("PRAGMA wal_autocheckpoint = 0")

    def __call__(self, statement, *values):
        """Returns the rows. A `?` stands for each of the values."""
        try:
            return super().__call__(statement.replace("?", self.mark) if values else statement, *values)
        except ERRORS as error:
            raise Refused(f"{' '.join(statement.split())[:60]}: {' '.join(str(error).split())}") from None


def sql(url, statement, *values):
    with Session(url) as session:
        return session(statement, *values)


def name_of(url):
    return urlsplit(url).path[1:]


def tool(*words, stdin=""):
    """Runs a program of the database's vendor, and returns its output."""
    done = run(*words, stdin=stdin, status=None, errors="surrogateescape")  # A dump has the raw bytes of hashes.
    if done.returncode != 0:
        errors = [line for line in done.stderr.splitlines() if "error" in line.lower()]
        raise Refused(f"{Path(words[0]).name}: {errors[0] if errors else done.stderr.strip()}")
    return done.stdout


class Replicating:
    """Private servers of one kind, started on first use, since the shared ones keep no log for replicas or sources.

    PostgreSQL replicates between two databases of one server. One case at a time has the servers that replicate.
    """

    def __init__(self, kind, stack):
        self.kind, self.stack, self.lock = kind, stack, threading.Lock()
        self.source = self.replica = self.log = self.followed = None
        self.starting = threading.Lock()

    def start(self, *options):
        folder = new_folder(self.stack)
        url = start_server(self.kind, folder, self.stack, *options)
        if self.kind != "postgres":
            kind_of(url)
        return url, folder / self.kind / "log"

    def with_log(self):
        """The URL of a server that all cases share whose relays follow a log."""
        with self.starting:
            self.followed = self.followed or self.start(*testkit.LOG_OPTIONS[self.kind])[0]
            return self.followed

    @contextmanager
    def taken(self):
        with self.lock:
            if self.kind == "postgres" and not self.source:
                self.source, self.log = self.start("--wal_level=logical", "--wal_retrieve_retry_interval=100ms")
                self.replica = self.source
            elif self.kind != "postgres":
                binlog = "--log-bin=binlog", "--binlog-format=ROW", "--sync-binlog=0"
                self.source = self.source or self.start("--server-id=1", *binlog)[0]
                if not self.replica:
                    self.replica, self.log = self.start("--server-id=2", "--relay-log=relay", *binlog,
                                                        "--log-slave-updates")
                self.follow()
            yield self

    def follow(self):
        """The replica skips all that has happened, so a case that has stopped it fails no other."""
        file, position = sql(self.source, "SHOW BINARY LOGS")[-1][:2]
        settings = {"HOST": "127.0.0.1", "PORT": urlsplit(self.source).port, "USER": "waybill", "PASSWORD": "waybill",
                    "SSL": 1, "LOG_FILE": file, "LOG_POS": position}
        verb, word = ("MASTER", "MASTER") if self.kind == "mariadb" else ("REPLICATION SOURCE", "SOURCE")
        for statement in ("STOP REPLICA", "RESET REPLICA ALL",
                          f"CHANGE {verb} TO " + ", ".join(f"{word}_{key} = {settings[key]!r}" for key in settings),
                          "START REPLICA"):
            sql(self.replica, statement)

    def last_error(self):
        return "".join([line for line in self.log.read_text(errors="replace").splitlines() if "ERROR" in line][-1:])
