"""The private database servers, and the application that writes to their outboxes."""

import abc
import contextlib
import random
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from . import events
from .system import TOOLS, Failure, private_server, run_aloud

EVENTS_IN_TRANSACTION = 100  # of a backlog
STEADY_RATE = 50  # events a second

# Tables with their columns, in the order of `Outbox._insert()`, and the values of those that are the same in all rows.
DEBEZIUM_TABLE = ("outboxevent (id, aggregateid, payload, aggregatetype, type)", "'Order', 'OrderPaid'")
WAYBILL_TABLE = ("biz_outbox_event (event_no, aggregate_id, event_payload, aggregate_type, event_type, event_source, "
                 "publish_channel, topic)", "'Order', 'OrderPaid', 'shop', 'MQ', 'orders'")


class Session:
    """A connection of any driver, on which each statement is a transaction."""

    def __init__(self, connection: Any) -> None:
        self._connection = connection

    def ask(self, statement: str) -> list[Any]:
        """Returns the first row of the answer; it is empty if there is none."""
        try:
            with contextlib.closing(self._connection.cursor()) as cursor:
                cursor.execute(statement)
                return list(cursor.fetchone() or []) if cursor.description else []
        except self._connection.Error as error:
            raise Failure(f"{statement[:80]}: {error}") from None

    def close(self) -> None:
        self._connection.close()


class Outbox:
    """A table, into which it writes events with rising numbers."""

    def __init__(self, session: Session, table: tuple[str, str]) -> None:
        self._session = session
        self._columns, self._constants = table
        self.next_number = 0

    def write(self, count: int) -> range:
        """As fast as it can. Returns the events' numbers."""
        numbers = range(self.next_number, self.next_number + count)
        while self.next_number < numbers.stop:
            self._insert(min(EVENTS_IN_TRANSACTION, numbers.stop - self.next_number))
        return numbers

    def write_steadily(self, seconds: float) -> list[float]:
        """One event in a transaction. Returns the Unix time at which each commit returned.

        The pauses are random, so that they can't keep time with a relay's timer, but every run has the same ones.
        """
        chance, start = random.Random(0), time.monotonic()
        commits = []
        for moment in sorted(chance.uniform(0, seconds) for _ in range(round(seconds * STEADY_RATE))):
            time.sleep(max(0, start + moment - time.monotonic()))
            self._insert(1)
            commits.append(time.time())
        return commits

    def _insert(self, count: int) -> None:
        rows = (f"('{events.event_id(number)}', '{events.aggregate(number)}', '{events.payload(number)}', "
                f"{self._constants})" for number in range(self.next_number, self.next_number + count))
        self._session.ask(f"INSERT INTO {self._columns} VALUES {', '.join(rows)}")
        self.next_number += count


class Server(abc.ABC):
    """A database server with durable commits, 256 MB of cache, no TLS, and a log that can be followed."""

    title: str
    database: str  # the one that it begins with
    debezium_types: tuple[str, str]  # of the id and the payload
    session: Session  # on `database`
    pid: int
    port: int

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with self._started():
            self.pid, self.port = (int((self.folder / name).read_text()) for name in ("pid", "port"))
            with contextlib.closing(self.connect(self.database)) as self.session:
                yield

    def version(self) -> str:
        return str(re.findall(r"\d+(?:\.\d+)+", self.session.ask("SELECT version()")[0])[0])

    def create_debezium_table(self) -> Outbox:
        id_type, payload_type = self.debezium_types
        self.session.ask(f"CREATE TABLE outboxevent (id {id_type} PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, "
                         f"aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, payload {payload_type})")
        return Outbox(self.session, DEBEZIUM_TABLE)

    @staticmethod
    @abc.abstractmethod
    def install() -> None: ...

    @abc.abstractmethod
    def _started(self) -> contextlib.AbstractContextManager[None]: ...

    @abc.abstractmethod
    def connect(self, database: str) -> Session: ...

    @abc.abstractmethod
    def url(self, database: str) -> str:
        """For Waybill. It has a query already."""

    @abc.abstractmethod
    def drop(self, database: str) -> None: ...

    @abc.abstractmethod
    def digest_backlog(self, session: Session) -> None:
        """Does now what the server would otherwise do about the new rows in the middle of somebody's run."""

    @abc.abstractmethod
    def count_statements(self, seconds: float) -> int:
        """Waits so long, and returns how many statements the clients have sent meanwhile."""

    @abc.abstractmethod
    def connector_settings(self, folder: Path, slot: str) -> dict[str, str]:
        """What Debezium's connector needs to follow this server. Its files go into the folder."""

    @abc.abstractmethod
    def copy_slot(self, original: str, copy: str) -> None: ...


class MySql(Server):
    title = "MySQL"
    database = "waybill"
    debezium_types = ("CHAR(36)", "JSON")

    @staticmethod
    def install() -> None:
        run_aloud(TOOLS / "mysql-server", "install", "mysql9")

    def _started(self) -> contextlib.AbstractContextManager[None]:
        return private_server("mysql-server", self.folder, "mysql9", self.folder, "--", "--log-bin=binlog",
                              "--server-id=1", "--sync-binlog=1", "--default-time-zone=+00:00")

    def connect(self, database: str) -> Session:
        import pymysql  # type: ignore[import-untyped]

        # Over TCP without TLS, this driver would need a further package to log in.
        return Session(pymysql.connect(unix_socket=str(self.folder / "socket"), user="waybill", password="waybill",
                                       database=database, autocommit=True))

    def url(self, database: str) -> str:
        return f"mysql://waybill:waybill@127.0.0.1:{self.port}/{database}?tls=off"

    def drop(self, database: str) -> None:
        self.session.ask(f"DROP DATABASE IF EXISTS {database}")

    def digest_backlog(self, session: Session) -> None:
        """InnoDB writes its pages as soon as it is idle."""

    def count_statements(self, seconds: float) -> int:
        def questions() -> int:
            return int(self.session.ask("SHOW GLOBAL STATUS LIKE 'Questions'")[1])

        before = questions()
        time.sleep(seconds)
        return questions() - before - 1  # The second question counts itself.

    def connector_settings(self, folder: Path, slot: str) -> dict[str, str]:
        return {
            "connector.class": "io.debezium.connector.mysql.MySqlConnector",
            "database.user": "waybill",
            "database.password": "waybill",
            "database.ssl.mode": "disabled",
            "driver.allowPublicKeyRetrieval": "true",
            "database.server.id": "2",
            "database.include.list": self.database,
            "table.include.list": f"{self.database}.outboxevent",
            "include.schema.changes": "false",
            "schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory",
            "schema.history.internal.file.filename": str(folder / "schema-history"),
        }

    def copy_slot(self, original: str, copy: str) -> None:
        """MySQL keeps nothing for a reader."""


class Postgres(Server):
    title = "PostgreSQL"
    database = "postgres"
    debezium_types = ("uuid", "jsonb")

    @staticmethod
    def install() -> None:
        run_aloud(TOOLS / "postgres-server", "install")

    def _started(self) -> contextlib.AbstractContextManager[None]:
        return private_server("postgres-server", self.folder, self.folder, "--", "--wal_level=logical",
                              "--max_replication_slots=100", "--shared_buffers=256MB", "--max_wal_size=4GB",
                              "--timezone=UTC")

    def connect(self, database: str) -> Session:
        import psycopg2  # type: ignore[import-untyped]

        connection = psycopg2.connect(host=str(self.folder / "socket"), port=self.port, user="postgres",
                                      dbname=database)
        connection.autocommit = True
        return Session(connection)

    def url(self, database: str) -> str:
        return f"postgres://postgres@127.0.0.1:{self.port}/{database}?sslmode=disable"

    def drop(self, database: str) -> None:
        self.session.ask(f"DROP DATABASE IF EXISTS {database} WITH (FORCE)")

    def digest_backlog(self, session: Session) -> None:
        session.ask("VACUUM ANALYZE")
        session.ask("CHECKPOINT")

    def count_statements(self, seconds: float) -> int:
        """PostgreSQL has no counter of statements, so it logs them for that time."""
        self.session.ask("ALTER SYSTEM SET log_statement = 'all'")
        self.session.ask("SELECT pg_reload_conf()")
        time.sleep(0.5)
        with (self.folder / "log").open("rb") as log:
            log.read()
            time.sleep(seconds)
            count = len(re.findall(rb" LOG:  (?:statement:|execute) ", log.read()))
        self.session.ask("ALTER SYSTEM RESET log_statement")
        self.session.ask("SELECT pg_reload_conf()")
        return count

    def connector_settings(self, folder: Path, slot: str) -> dict[str, str]:
        return {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.user": "postgres",
            "database.dbname": self.database,
            "database.sslmode": "disable",
            "plugin.name": "pgoutput",
            "slot.name": slot,
            "publication.autocreate.mode": "filtered",
            "table.include.list": "public.outboxevent",
        }

    def copy_slot(self, original: str, copy: str) -> None:
        self.session.ask(f"SELECT pg_copy_logical_replication_slot('{original}', '{copy}')")


SERVERS: dict[str, type[Server]] = {"mysql9": MySql, "postgres": Postgres}
