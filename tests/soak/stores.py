"""The stores of a case, as an application sees them: a database, and a table to insert into."""

import json
import os
import sqlite3
import time
import uuid
from contextlib import closing, contextmanager
from datetime import UTC, datetime
from urllib.parse import unquote, urlsplit

import pymysql

# InternalError is what a session that is killed during its handshake raises.
ERRORS = (sqlite3.OperationalError, pymysql.OperationalError, pymysql.InterfaceError, pymysql.InternalError)
ZONES = {"utc": 0, "east": 8, "west": -5}
TABLES = {"own-table": "biz_outbox_event", "jobs": "biz_message_event", "number-keys": "shop_events",
          "uuid-keys": "shop_events"}
MAX_EVENTS = 25
BOUNDS = {"reject": f"max_events={MAX_EVENTS}", "drop": f"max_events={MAX_EVENTS}&on_full=drop_oldest",
          "max-bytes": "max_bytes=2MiB&on_full=drop_oldest"}
ATTEMPTS = 1_000_000  # No number of failures and crashes is to make an event dead.

EXISTING = """CREATE TABLE shop_events ({key}, number VARCHAR(64) NOT NULL UNIQUE, customer VARCHAR(64) NOT NULL,
    what VARCHAR(64) NOT NULL, body TEXT NOT NULL, state VARCHAR(10) NOT NULL DEFAULT 'NEW', due DATETIME(6),
    created DATETIME(6))"""
MAPPING = f"""name = "shop_events"
constants = {{ aggregate_type = "ORDER", max_retry_count = {ATTEMPTS} }}
status = {{ pending = "NEW", succeeded = "DONE", failed = "DEAD", cancelled = "VOID" }}
columns.event_no = "number"
columns.aggregate_id = "customer"
columns.event_type = "what"
columns.event_payload = "body"
columns.publish_status = "state"
columns.next_retry_time = "due"
columns.create_time = "created"
"""


def connect_to(server, database=None, **how):
    url = urlsplit(server)
    return pymysql.connect(host=url.hostname, port=url.port or 3306, user=unquote(url.username), database=database,
                           password=unquote(url.password or ""), charset="utf8mb4", autocommit=True, **how)


def kind_of(server):
    """After this login over TLS, MySQL knows the password and takes it over the cheaper plain connections too."""
    with closing(connect_to(server, ssl={"check_hostname": False})) as connection:
        return "mariadb" if "MariaDB" in connection.get_server_info() else "mysql9"


class Sqlite:
    mark, begin = "?", "BEGIN IMMEDIATE"
    keys = {"number-keys": "id INTEGER PRIMARY KEY AUTOINCREMENT",
            "uuid-keys": "uuid CHAR(36) NOT NULL PRIMARY KEY, id INTEGER NOT NULL"}

    def __init__(self, path):
        self.path, self.url = path, f"sqlite:{path}"

    def connect(self):
        connection = sqlite3.connect(self.path, timeout=120, isolation_level=None, check_same_thread=False)
        connection.execute("PRAGMA wal_autocheckpoint = 0")
        return connection

    def close(self):
        pass


class Mysql:
    """A database of its own on a server that others use too."""

    mark, begin = "%s", "BEGIN"
    keys = {"number-keys": "id BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY",
            "uuid-keys": "uuid CHAR(36) NOT NULL PRIMARY KEY, id BIGINT NOT NULL AUTO_INCREMENT UNIQUE"}

    def __init__(self, server):
        self.server, self.name = server, f"soak_{os.getpid()}_{uuid.uuid4().hex[:8]}"
        self.url = urlsplit(server)._replace(path=f"/{self.name}").geturl()
        self.administer(f"CREATE DATABASE {self.name} CHARACTER SET utf8mb4")

    def administer(self, statement):
        with closing(connect_to(self.server)) as connection, connection.cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall()

    def connect(self):
        return connect_to(self.server, self.name)

    def disconnect_all(self):
        """Ends the sessions on this database, and no others."""
        for (session,) in self.administer(f"SELECT id FROM information_schema.processlist WHERE db = '{self.name}'"):
            try:
                self.administer(f"KILL {session}")
            except pymysql.MySQLError as error:
                if error.args[0] != pymysql.constants.ER.NO_SUCH_THREAD:
                    raise

    def close(self):
        self.administer(f"DROP DATABASE {self.name}")


class Store:
    """Thread-safe: each transaction has a connection of its own."""

    def __init__(self, name, case, folder, server):
        self.name, self.case = name, case
        self.database = Mysql(server) if server else Sqlite(folder / f"{name}.db")
        self.is_file = not server
        self.is_existing = not case.isdisjoint(self.database.keys)
        self.table = next(table for value, table in TABLES.items() if value in case)
        self.number_column = "number" if self.is_existing else "event_no"
        self.zone = next(hours for zone, hours in ZONES.items() if zone in case)
        self.clock_offset = 0  # So many seconds is the store's clock ahead of the true one.
        options = {"device": "profile=device", "jobs": "table=biz_message_event", **BOUNDS}
        query = "&".join(option for value, option in options.items() if value in case)
        self.url = self.database.url + (("&" if "?" in self.database.url else "?") + query if query else "")
        self.config = folder / f"{name}.toml"
        self.config.touch(mode=0o600)
        self.config.write_text(f"store = {json.dumps(self.url)}\n{self.mapping('table')}")

    def mapping(self, section):
        if not self.is_existing:
            return ""
        order = 'order = "id"\n' if "uuid-keys" in self.case else ""
        zone = "" if self.is_file else f'time_zone = "{self.zone:+03}:00"\n'
        return f"[{section}]\n{MAPPING}{order}{zone}"

    def create_existing_table(self):
        key = next(key for value, key in self.database.keys.items() if value in self.case)
        with self.transaction() as cursor:
            cursor.execute(EXISTING.format(key=key))
            cursor.execute("CREATE INDEX by_state ON shop_events (state, id)")

    @contextmanager
    def transaction(self):
        """Commits unless the body raises or rolls back."""
        with closing(self.database.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(self.database.begin)
            yield cursor
            connection.commit()

    def time_value(self, ahead, hours):
        """The clock's reading in so many seconds, as a writer in that zone puts it into a column."""
        seconds = time.time() + self.clock_offset + ahead + 3600 * hours
        if self.is_file and not self.is_existing:
            return int(seconds * 1e6)
        return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%d %H:%M:%S.%f")

    def row_of(self, event):
        payload, now = json.dumps(event.payload(), ensure_ascii=False), self.time_value(0, self.zone)
        # Only a producer of delayed events gets the zone of a due time wrong. Incidents write what Waybill expects.
        zone = self.zone if "delayed" in self.case or (self.is_existing and not self.is_file) else 0
        due = self.time_value(event.due - time.monotonic(), zone) if event.due else None
        if self.is_existing:
            key = {"uuid": str(uuid.uuid5(uuid.NAMESPACE_OID, event.number))} if "uuid-keys" in self.case else {}
            return {**key, "number": event.number, "customer": event.aggregate, "what": event.type, "body": payload,
                    "due": due, "created": now}
        row = {"event_no": event.number, "event_type": event.type, "event_source": "shop", "event_payload": payload,
               "max_retry_count": ATTEMPTS, "next_retry_time": due}
        if self.zone or self.clock_offset:
            row |= {"create_time": now, "update_time": now}
        if "jobs" in self.case:
            return row | {"biz_type": "ORDER", "biz_id": event.aggregate}
        return row | {"aggregate_type": "ORDER", "aggregate_id": event.aggregate, "publish_channel": "MQ",
                      "topic": "orders"}

    def insert(self, cursor, event):
        row = self.row_of(event)
        if event.id is not None:
            row["id"] = event.id
        elif self.is_file and "uuid-keys" in self.case:
            row["id"] = time.monotonic_ns()  # SQLite numbers only a primary key. Under its write lock this rises too.
        marks = ", ".join([self.database.mark] * len(row))
        cursor.execute(f"INSERT INTO {self.table} ({', '.join(row)}) VALUES ({marks})", list(row.values()))

    def lock(self, cursor, event):
        """Returns the id of the event's row, or None if it is gone."""
        cursor.execute(f"SELECT id FROM {self.table} WHERE {self.number_column} = {self.database.mark}"
                       + ("" if self.is_file else " FOR UPDATE"), [event.number])
        return (cursor.fetchone() or [None])[0]

    def delete(self, cursor, event):
        cursor.execute(f"DELETE FROM {self.table} WHERE {self.number_column} = {self.database.mark}", [event.number])

    def sizes(self):
        """The rows of all tables but the history of attempts, which has a bound of its own, and SQLite's files."""
        with closing(self.database.connect()) as connection:
            cursor, rows = connection.cursor(), 0
            cursor.execute("SELECT name FROM sqlite_master WHERE type = 'table'" if self.is_file else "SHOW TABLES")
            for table in [name for (name,) in cursor.fetchall() if "attempt" not in name]:
                cursor.execute(f"SELECT COUNT(*) FROM {table}")
                rows += cursor.fetchone()[0]
            if not self.is_file:
                return {"rows": rows}
            path = self.database.path
            return {"rows": rows, "file": path.stat().st_size, "WAL": os.path.getsize(f"{path}-wal")}
