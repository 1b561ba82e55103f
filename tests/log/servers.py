"""Private servers that write a log which can be followed. An ExitStack ends what is started here."""

import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import psycopg2
import pymysql

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE, Receiver, eventually, rounds  # noqa: E402,F401

ROOT = Path(__file__).resolve().parents[2]
WAYBILL = os.environ.get("WAYBILL_COMMAND") or ROOT / "build/release/bin/waybill"


def run(*words, status=0, **how):
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, check=False, input="",
                          timeout=5 * PATIENCE, **how)
    if status is not None and done.returncode != status:
        raise AssertionError(f"{' '.join(done.args)}: status {done.returncode}\n{done.stdout[-2000:]}{done.stderr}")
    return done


def new_folder(stack):
    """The folder lies where tools/test stops the servers that a killed test leaves."""
    if parent := os.environ.get("WAYBILL_TEST_SERVERS"):
        os.makedirs(parent, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="waybill-log.", dir=parent))
    folder.chmod(0o711)  # Root's servers run as another user.
    stack.callback(shutil.rmtree, folder)
    return folder


class Session(contextlib.AbstractContextManager):
    """One connection, without the driver's own BEGIN."""

    def __init__(self, connection):
        self.connection = connection

    def __call__(self, statement, *values):
        """Returns the rows, if the statement has any."""
        with self.connection.cursor() as cursor:
            cursor.execute(statement, values or None)
            return list(cursor.fetchall()) if cursor.description else None

    def each(self, *statements):
        for statement in statements:
            self(statement)

    def __exit__(self, *_):
        with contextlib.suppress(pymysql.Error):
            self.connection.close()


class Server:
    def __init__(self, stack, kind, *options):
        self.kind, self.folder, self.options, self.address = kind, new_folder(stack) / "server", options, None
        stack.callback(self.kill)

    @staticmethod
    def of(stack, kind, *options):
        return (Postgres if kind == "postgres" else Mysql)(stack, kind, *options)

    def kill(self):
        run(self.script, "kill", self.folder, status=None)

    def stop(self):
        run(self.script, "stop", self.folder)

    def url(self, database, login=None, **options):
        scheme, _, rest = self.address.partition("://")
        own_login, _, host = rest.partition("/")[0].partition("@")
        query = "&".join(f"{name}={value}" for name, value in options.items())
        return f"{scheme}://{login or own_login}@{host}/{database}" + "?" * bool(query) + query

    def pid(self):
        return int((self.folder / "pid").read_text().split()[0])


class Postgres(Server):
    script, errors, first_database = ROOT / "tools/postgres-server", psycopg2.Error, "postgres"
    json, binary, serial = "jsonb", "bytea", "bigserial"
    settings = ("--wal-level=logical", "--max-replication-slots=100", "--max-prepared-transactions=10", "--fsync=off")

    def start(self):
        self.address = run(self.script, "start", self.folder, "--", *self.settings, *self.options).stdout.strip()
        return self

    def session(self, database=None):
        connection = psycopg2.connect(self.url(database or self.first_database))
        connection.autocommit = True
        return Session(connection)


class Mysql(Server):
    script, errors, first_database = ROOT / "tools/mysql-server", (pymysql.Error, OSError), "waybill"
    json, binary, serial = "json", "longblob", "bigint auto_increment"

    def start(self):
        """A killed server loses nothing without its syncs; only a power cut would."""
        settings = ["--log-bin=binlog", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=0", "--relay-log=relay",
                    "--innodb-flush-log-at-trx-commit=2", "--max-allowed-packet=64M"]
        if self.kind == "mysql9":
            settings += ["--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--innodb-redo-log-capacity=64M"]
        self.address = run(self.script, "start", self.kind, self.folder, "--", *settings, *self.options).stdout.strip()
        # PyMySQL can't log in for the first time without a package for RSA.
        run(self.script, "client", self.kind, self.folder, "--execute=DO 0")
        return self

    def session(self, database=None):
        return Session(pymysql.connect(unix_socket=str(self.folder / "socket"), user="waybill", password="waybill",
                                       database=database or self.first_database, autocommit=True, charset="utf8mb4"))
