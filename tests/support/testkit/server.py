"""Private database servers, run by tools/postgres-server and tools/mysql-server."""

import functools
import subprocess
from pathlib import Path
from urllib.parse import urlsplit

from .commands import TOOLS, new_folder, run
from .connections import Session, changed, errors_of
from .waiting import PATIENCE, eventually

# With these a server does not wait for its disk. Only that of PostgreSQL is then still safe to kill.
_INNODB_NO_SYNC = ("--innodb-flush-log-at-trx-commit=2", "--innodb-flush-method=nosync", "--innodb-doublewrite=0",
                   "--performance-schema=OFF", "--innodb-file-per-table=0")
NO_SYNC_OPTIONS = {"postgres": ("--fsync=off", "--full-page-writes=off"), "mariadb": _INNODB_NO_SYNC,
                   "mysql9": _INNODB_NO_SYNC}

# With these a server writes a log that can be followed. A kill loses nothing without the syncs; only a power cut would.
_BINLOG = ("--log-bin=binlog", "--server-id=1", "--binlog-format=ROW", "--sync-binlog=0", "--relay-log=relay",
           "--innodb-flush-log-at-trx-commit=2", "--max-allowed-packet=64M")
LOG_OPTIONS = {
    "postgres": ("--wal-level=logical", "--max-replication-slots=100", "--max-prepared-transactions=10", "--fsync=off"),
    "mariadb": _BINLOG,
    "mysql9": (*_BINLOG, "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--innodb-redo-log-capacity=64M"),
}


class Server:
    """A server in a folder of its own, which is killed when the stack ends. It has a `url` once it has been started.

    Each start has the `options`, of which a later one overrides an earlier one.
    """

    script = None

    @staticmethod
    def of(stack, kind, *options, folder=None):
        """`kind` is "postgres", "mariadb" or "mysql9". The server is not started yet."""
        subclass = PostgresServer if kind == "postgres" else MysqlServer
        return subclass(stack, kind, options, folder or new_folder(stack) / "server")

    def __init__(self, stack, kind, options, folder):
        self.kind, self.options, self.folder, self.name, self.url = kind, options, folder, folder.name, None
        self.launcher = []  # These words go before the command that starts it, for example to enter a namespace.
        # In a session of its own, the script is not reached by a second Ctrl-C.
        stack.callback(run, self.script, "kill", folder, status=None, start_new_session=True)

    @property
    def host(self):
        return urlsplit(self.url).netloc.rpartition("@")[2]

    @property
    def errors(self):
        return errors_of(self.url)

    def pid(self):
        return int((self.folder / "pid").read_text().split()[0])

    def logged(self):
        return (self.folder / "log").read_text(errors="replace")

    def stop(self):
        run(self.script, "stop", self.folder)

    def kill(self):
        run(self.script, "kill", self.folder)

    def sql(self, *statements):
        """Runs them on a new connection, and returns the rows of the last."""
        with self.session() as session:
            return session.each(*statements)

    def _launch(self, *words):
        self.url = run(*self.launcher, self.script, *words).stdout.strip()
        return self


class PostgresServer(Server):
    script = TOOLS / "postgres-server"
    json, binary, serial = "jsonb", "bytea", "bigserial"  # These are types of columns.

    def install(self):
        subprocess.run([self.script, "install"], check=True)
        return self

    def start(self, *options):
        return self._launch("start", self.folder, "--", *self.options, *options)

    def session(self, database=None):
        return Session(changed(self.url, database=database))

    def pool(self, server, *settings):
        """Starts as a PgBouncer in front of that server."""
        return self._launch("pooler", self.folder, server.folder, "--", *settings)

    def follow(self, primary):
        """Starts as a standby, and returns when it streams."""
        self._launch("standby", self.folder, primary.folder, "--", *self.options)
        streams = f"state = 'streaming' AND application_name = '{self.name}'"
        eventually(lambda: primary.has_standby(streams), "the standby to stream")
        return self

    def promote(self):
        run(self.script, "promote", self.folder)

    def has_standby(self, condition):
        return self.sql(f"SELECT 1 FROM pg_stat_replication WHERE {condition}")

    def set(self, name, value):
        """Open sessions get the setting too, with their next statement."""
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()")
        eventually(lambda: self.sql(f"SHOW {name}") == [(value,)], f"{name} to change")

    def require_standby(self):
        """From now on a commit waits until the standby has it."""
        self.set("synchronous_standby_names", "*")
        eventually(lambda: self.has_standby("sync_state = 'sync'"), "the standby to be synchronous")

    def await_standby(self):
        [(written,)] = self.sql("SELECT pg_current_wal_flush_lsn()")
        eventually(lambda: self.has_standby(f"flush_lsn >= '{written}'"), "the standby to catch up")


class MysqlServer(Server):
    """MariaDB or MySQL 9. Sessions use its Unix socket, which they reach from any network namespace."""

    script = TOOLS / "mysql-server"
    json, binary, serial = "json", "longblob", "bigint auto_increment"  # These are types of columns.

    @property
    def socket_url(self):
        return _url_of_socket(self.folder)

    def install(self):
        subprocess.run([self.script, "install", self.kind], check=True)
        return self

    def start(self, *options):
        self._launch("start", self.kind, self.folder, "--", *self.options, *options)
        if self.kind == "mysql9":  # PyMySQL can't log in for the first time without a package for RSA.
            run(self.script, "client", self.kind, self.folder, "--execute=DO 0")
        return self

    def session(self, database=None):
        return Session(changed(self.socket_url, database=database))

    def status(self, name):
        return self.sql(f"SHOW GLOBAL STATUS LIKE '{name}'")[0][1]

    def follow(self, primary):
        """Makes a running server a replica by GTIDs, which also outlasts a restart of the primary."""
        settings = {"HOST": "'127.0.0.1'", "PORT": urlsplit(primary.url).port, "USER": "'waybill'",
                    "PASSWORD": "'waybill'", "SSL": 1, "CONNECT_RETRY": 1}
        verb, word, own = (("MASTER", "MASTER", {"USE_GTID": "current_pos"}) if self.kind == "mariadb" else
                           ("REPLICATION SOURCE", "SOURCE", {"AUTO_POSITION": 1, "RETRY_COUNT": 0}))
        self.sql(f"CHANGE {verb} TO " + ", ".join(f"{word}_{key} = {value}" for key, value in (settings | own).items()),
                 "START REPLICA")
        return self

    def transactions(self):
        """The GTIDs that it has executed."""
        return self.sql(f"SELECT @@global.{'gtid_binlog_pos' if self.kind == 'mariadb' else 'gtid_executed'}")[0][0]

    def promote(self, transactions=None):
        """Stops following once it has applied this set of GTIDs, or else all that it has received."""
        is_mariadb = self.kind == "mariadb"
        has_applied = "SELECT MASTER_GTID_WAIT(%s, 0) = 0" if is_mariadb else "SELECT GTID_SUBSET(%s, @@gtid_executed)"
        with self.session() as sql:
            if transactions is None:
                [row] = sql.each("STOP REPLICA IO_THREAD", "SHOW REPLICA STATUS")
                names = [column[0] for column in sql.cursor.description]
                transactions = row[names.index("Gtid_IO_Pos" if is_mariadb else "Retrieved_Gtid_Set")]
            eventually(lambda: sql(has_applied, transactions)[0][0], "the replica to catch up", seconds=2 * PATIENCE)
            sql.each("STOP REPLICA", "RESET REPLICA ALL")


class VirtualAddress:
    """A socket that leads to one MySQL or MariaDB server at a time. Open connections stay where they are."""

    def __init__(self, folder):
        folder.mkdir()
        self.folder, self.name, self.socket_url = folder, folder.name, _url_of_socket(folder)

    def move_to(self, server):
        (self.folder / "next").symlink_to(server.folder / "socket")
        (self.folder / "next").replace(self.folder / "socket")


def _url_of_socket(folder):
    return f"mysql://waybill:waybill@localhost/waybill?socket={folder / 'socket'}"


def url_of_primary(*servers):
    """The URL that finds whichever of these servers takes writes. MySQL's is for waybill only."""
    options = {"target_session_attrs": "read-write"} if servers[0].kind == "postgres" else {}
    return changed(servers[0].url, hosts=[server.host for server in servers], **options)


@functools.cache
def postgres_program(name):
    """The psql or pg_dump that fits the servers."""
    return Path(run(PostgresServer.script, "bindir").stdout.strip(), name)
