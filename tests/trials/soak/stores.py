"""The stores of a case, as an application sees them: a database, and a table to insert into."""

import json
import os
import sqlite3
import subprocess
import time
import uuid
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta, timezone
from zoneinfo import ZoneInfo

import psycopg2
import pymysql

from tests.trials.soak.tables import ATTEMPTS, EXISTING, FEW_ATTEMPTS
from tests.support.testkit import Session, changed, connect, eventually
from tools.clients.python.src import waybill

# InternalError is what a session that is killed during its handshake raises.
ERRORS = (sqlite3.OperationalError, pymysql.OperationalError, pymysql.InterfaceError, pymysql.InternalError,
          psycopg2.OperationalError, psycopg2.InterfaceError)
SHANGHAI = timezone(timedelta(hours=8))
# The writers' zone, and what the store is told of it.
ZONES = {"utc": (UTC, None), "east": (SHANGHAI, "%2B08:00"), "west": (ZoneInfo("America/New_York"), "America/New_York"),
         "east-untold": (SHANGHAI, None)}
MAX_EVENTS = 25
BOUNDS = {"reject": f"max_events={MAX_EVENTS}&on_full=reject",
          "drop": f"max_events={MAX_EVENTS}&on_full=drop_oldest",
          "max-bytes": "max_bytes=2MiB&on_full=drop_oldest"}


class Sqlite:
    dialect, mark, begin = "sqlite", "?", "BEGIN IMMEDIATE"
    list_tables = "SELECT name FROM sqlite_master WHERE type = 'table'"

    def __init__(self, path):
        self.path, self.url = path, f"sqlite:{path}"

    def connect(self):
        connection = connect(self.url, check_same_thread=False)
        connection.execute("PRAGMA wal_autocheckpoint = 0")
        return connection

    def spoil_a_page(self):
        """Zeroes the page of an unused index of Waybill's, and returns False if a reader has kept it in the WAL."""
        with closing(self.connect()) as writer, closing(self.connect()) as other:
            writer.execute(self.begin)
            _, frames, moved = other.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchone()
            (size,), = writer.execute("PRAGMA page_size")
            (page,), = writer.execute("SELECT rootpage FROM sqlite_master WHERE name = 'idx_inbox_consume_time'")
            if frames == moved >= 0:  # To close the file in this process would drop the locks of its connections.
                subprocess.run(["dd", "if=/dev/zero", f"of={self.path}", f"bs={size}", f"seek={page - 1}", "count=1",
                                "conv=notrunc", "status=none"], check=True)
            return frames == moved >= 0

    def close(self):
        pass


class Mysql:
    """A database of its own on a server that others use too."""

    dialect, mark, begin = "mysql", "%s", "BEGIN"
    list_tables = "SHOW TABLES"
    create_user = "CREATE USER {0} IDENTIFIED BY '{0}'"
    take_snapshot = "START TRANSACTION WITH CONSISTENT SNAPSHOT"
    # A route with replay= needs this, as `waybill doctor` says.
    replay_index = "ALTER TABLE biz_outbox_event ADD KEY idx_published (publish_status, last_publish_time)"

    def __init__(self, server):
        self.server, self.name = server, f"soak_{os.getpid()}_{uuid.uuid4().hex[:8]}"
        self.url, self.users = changed(server, database=self.name), []
        self.administer(f"CREATE DATABASE {self.name} CHARACTER SET utf8mb4")

    def administer(self, statement):
        with Session(self.server, database=None, tls=False) as session:
            return session(statement)

    def connect(self):
        """Each transaction connects anew, so it saves the time of TLS. On MySQL 9, kind_of() has to come first."""
        return connect(self.url, tls=False)

    def disconnect_all(self):
        """Ends the sessions on this database, and no others."""
        # MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
        for session in [row[0] for row in self.administer("SHOW PROCESSLIST") if row[3] == self.name]:
            try:
                self.administer(f"KILL {session}")
            except pymysql.MySQLError as error:
                if error.args[0] != pymysql.constants.ER.NO_SUCH_THREAD:
                    raise

    def close(self):
        self.administer(f"DROP DATABASE {self.name}")
        for user in self.users:
            self.administer(f"DROP USER {user}")


class Postgres:
    """A database of its own on a server that others use too. The driver sends BEGIN by itself."""

    dialect, mark, begin = "postgres", "%s", "SET TRANSACTION READ WRITE"
    list_tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"
    create_user = "CREATE USER {0} PASSWORD '{0}'"
    take_snapshot = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT 1"
    replay_index = "CREATE INDEX idx_published ON biz_outbox_event (publish_status, last_publish_time)"

    def __init__(self, server):
        self.server, self.name = server, f"soak_{os.getpid()}_{uuid.uuid4().hex[:8]}"
        self.url, self.users = changed(server, database=self.name), []
        self.administer(f"CREATE DATABASE {self.name}")

    def administer(self, statement):
        with Session(self.server) as session:
            session(statement)

    def connect(self):
        return connect(self.url, autocommit=False)

    def disconnect_all(self):
        """Ends the sessions on this database, and no others."""
        self.administer(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '{self.name}'")

    def close(self):
        """Even FORCE is refused until the server has noticed that the reader of a replication slot is gone."""
        eventually(lambda: self.administer(f"DROP DATABASE {self.name} WITH (FORCE)") or True,
                   f"the end of {self.name}", despite=psycopg2.errors.ObjectInUse)
        for user in self.users:
            self.administer(f"DROP USER {user}")


# These are the values of the factor "store" that need a server.
ON_SERVERS = {"mariadb": Mysql, "mysql9": Mysql, "postgres": Postgres}


class Store:
    """Thread-safe: each transaction has a connection of its own."""

    def __init__(self, name, case, folder, database):
        self.name, self.case, self.database = name, case, database
        self.is_file = isinstance(database, Sqlite)
        self.existing = next((table for value, table in EXISTING.items() if value in case), None)
        self.table = "shop_events" if self.existing else "biz_message_event" if "jobs" in case else "biz_outbox_event"
        self.number_column = "number" if self.existing else "event_no"
        # An existing table holds bytes as they are. Waybill's tables hold them as base64 within JSON.
        self.has_bytes = bool(self.existing) and "binary" in case
        # Waybill appends to no table that has a column for the media type, and bytes without one get the default.
        self.has_media_type = (self.has_bytes and "no-source" in case
                               and case.isdisjoint({"put", "stopped-put", "outage"}))
        is_untyped = self.has_bytes and not self.has_media_type
        self.media_type = "application/octet-stream" if is_untyped else "application/x-protobuf"
        self.attempts = FEW_ATTEMPTS if "outage" in case else ATTEMPTS
        # An announcement has a topic, for which the job queue has no column. It brings no key, and no tenant but the
        # default one.
        self.takes_announcements = (not case.isdisjoint({"own-table", "number-keys", "time-status"})
                                    and (name == "a" or "two-filters" not in case))
        self.zone, told = next(zone for value, zone in ZONES.items() if value in case)
        self.clock_offset = 0  # So many seconds is the store's clock ahead of the true one.
        options = {"device": "profile=device", "jobs": "table=biz_message_event", **BOUNDS, "damage": "recover=salvage"}
        query = "&".join([*(option for value, option in options.items() if value in case),
                          *([f"time_zone={told}"] if told else [])])
        self.url = self.database.url + (("&" if "?" in self.database.url else "?") + query if query else "")
        self.config = self.owners_config = folder / f"{name}.toml"
        self.write_config()

    def write_config(self):
        self.config.touch(mode=0o600)
        self.config.write_text(f"store = {json.dumps(self.url)}\n{self.mapping('table')}")

    def use_new_account(self):
        """From now on `url` and `config` name an account that may only read what the manual says `doctor` needs."""
        user = f"{self.database.name}_{self.name}"
        self.database.administer(self.database.create_user.format(user))
        self.database.users.append(user)
        tables = ["waybill_schema", "waybill_note", self.table]
        if self.existing:
            delivery = f"delivery_{self.name}" if "two-filters" in self.case else "waybill_delivery"
            tables.append(delivery if self.existing.status else f"{delivery}_copy")
        self.execute(f"GRANT SELECT ON {table} TO {user}" for table in tables)
        self.url, self.config = changed(self.url, user=f"{user}:{user}"), self.config.with_suffix(".relay.toml")
        self.write_config()

    def mapping(self, section):
        if not self.existing:
            return ""
        text = f"[{section}]\n{self.existing.mapping()}constants.max_retry_count = {self.attempts}\n"
        if "outage" in self.case:
            text += 'columns.topic = "topic"\n'
        if self.has_media_type:
            text += 'columns.content_type = "media"\n'
        if "utc" in self.case and not self.is_file:  # Or a server in another zone would ask.
            text += 'time_zone = "+00:00"\n'
        if "two-filters" in self.case:
            text += f"""filter = "t.tenant = '{self.name}'"\ndelivery_table = "delivery_{self.name}"\n"""
        return text

    def section(self):
        """Describes this store in a file that has several."""
        return f'[[store]]\nname = "{self.name}"\nurl = {json.dumps(self.url)}\n{self.mapping("store.table")}'

    def create_existing_table(self):
        self.execute(self.existing.definition(self.database.dialect, self.has_bytes))

    def execute(self, statements):
        with self.transaction() as cursor:
            for statement in statements:
                cursor.execute(statement)

    @contextmanager
    def transaction(self):
        """Commits unless the body raises or rolls back."""
        with closing(self.database.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(self.database.begin)
            yield cursor
            connection.commit()

    def now(self, ahead=0):
        """The reading of a writer's clock in so many seconds."""
        return datetime.fromtimestamp(time.time() + self.clock_offset + ahead, self.zone)

    def time_value(self, ahead=0):
        """Waybill's tables take a number on SQLite and a time with its zone on PostgreSQL. All others name no zone."""
        if self.is_file and not self.existing:
            return int(self.now(ahead).timestamp() * 1e6)
        if self.database.dialect == "postgres" and not self.existing:
            return self.now(ahead)
        return self.now(ahead).strftime("%Y-%m-%d %H:%M:%S.%f")

    def row_of(self, event):
        payload, now = json.dumps(event.payload(), ensure_ascii=False), self.time_value(-event.age)
        due = self.time_value(event.due - time.monotonic()) if event.due else None
        if self.has_bytes:
            payload = event.body() if event.media_type else payload.encode()
        if self.existing:
            return {**self.existing.key_of(event), "number": event.number, "tenant": self.name,
                    "media": event.media_type or "application/json",
                    "customer": event.aggregate, "what": event.type, "body": payload, "due": due, "created": now}
        row = {"event_no": event.number, "event_type": event.type, "event_source": "shop", "event_payload": payload,
               "max_retry_count": self.attempts, "next_retry_time": due}
        if "utc" not in self.case or self.clock_offset or event.age:
            row |= {"create_time": now, "update_time": now}
        if "jobs" in self.case:
            return row | {"biz_type": "ORDER", "biz_id": event.aggregate}
        return row | {"aggregate_type": "ORDER", "aggregate_id": event.aggregate, "publish_channel": "MQ",
                      "topic": "orders"}

    def append_by_package(self, connection, event):
        due = self.now(event.due - time.monotonic()) if event.due else None
        result = waybill.Outbox(source="shop").append(connection, waybill.Event(
            event.number, ("ORDER", event.aggregate), event.type, event.payload(), topic="orders", not_before=due,
            max_attempts=self.attempts))
        assert result.status == "inserted", result

    def insert(self, cursor, event):
        if "package" in self.case and not event.age:  # A package leaves the time to the database.
            return self.append_by_package(cursor.connection, event)
        row = self.row_of(event)
        if event.id is not None:
            row["id"] = event.id
        elif self.is_file and self.existing and self.existing.key:
            row["id"] = time.monotonic_ns()  # SQLite numbers only a primary key. Under its write lock this rises too.
        marks = dict.fromkeys(row, self.database.mark)
        if self.has_bytes and self.database.dialect == "mysql":  # Raw bytes would show up in SHOW PROCESSLIST.
            row["body"], marks["body"] = row["body"].hex(), "UNHEX(%s)"
        cursor.execute(f"INSERT INTO {self.table} ({', '.join(row)}) VALUES ({', '.join(marks.values())})",
                       list(row.values()))
        if "deleted-at-once" in self.case:  # So do the writers of Debezium's table.
            self.delete(cursor, event)

    def lock(self, cursor, event):
        """Returns the id of the event's row, or None if it is gone."""
        cursor.execute(f"SELECT id FROM {self.table} WHERE {self.number_column} = {self.database.mark}"
                       + ("" if self.is_file else " FOR UPDATE"), [event.number])
        return (cursor.fetchone() or [None])[0]

    def delete(self, cursor, event):
        cursor.execute(f"DELETE FROM {self.table} WHERE {self.number_column} = {self.database.mark}", [event.number])

    def numbers(self):
        with self.transaction() as cursor:
            cursor.execute(f"SELECT {self.number_column} FROM {self.table} ORDER BY id")
            return [number for (number,) in cursor.fetchall()]

    def sizes(self):
        """The rows of all tables but the history of attempts, which has a bound of its own, and SQLite's files."""
        with closing(self.database.connect()) as connection:
            cursor, rows = connection.cursor(), 0
            cursor.execute(self.database.list_tables)
            for table in [name for (name,) in cursor.fetchall() if "attempt" not in name]:
                cursor.execute(f"SELECT COUNT(*) FROM {table}")
                rows += cursor.fetchone()[0]
            if not self.is_file:
                return {"rows": rows}
            path = self.database.path
            return {"rows": rows, "file": path.stat().st_size, "WAL": os.path.getsize(f"{path}-wal")}
