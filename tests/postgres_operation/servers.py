"""PostgreSQL servers, poolers and databases for one test or trial. An ExitStack ends what is started here."""

import contextlib
import functools
import os
import shutil
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from urllib.parse import urlsplit

import psycopg2

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE, Receiver, eventually  # noqa: E402,F401

SCRIPT = Path(__file__).resolve().parents[2] / "tools/postgres-server"
QUICK = ("--fsync=off", "--full-page-writes=off")  # A killed server loses nothing by these, only a power cut would.


def run(*words, stdin="", status=0):
    done = subprocess.run([str(word) for word in words], input=stdin, capture_output=True, text=True, check=False,
                          timeout=5 * PATIENCE)
    if status is not None and done.returncode != status:
        raise AssertionError(f"{' '.join(done.args)}: exit status {done.returncode}\n{done.stdout}{done.stderr}")
    return done


@functools.cache
def program(name):
    """The psql or pg_dump that fits the servers."""
    return Path(run(SCRIPT, "bindir").stdout.strip(), name)


def new_folder(stack=None):
    """The folder lies where tools/test stops the servers that a killed test leaves. Without a stack it is kept."""
    if parent := os.environ.get("WAYBILL_TEST_SERVERS"):
        os.makedirs(parent, exist_ok=True)
    folder = Path(tempfile.mkdtemp(prefix="waybill-postgres.", dir=parent))
    folder.chmod(0o711)  # Root's servers run as another user.
    if stack:
        stack.callback(shutil.rmtree, folder)
    return folder


def unique_name():
    return f"operation_{uuid.uuid4().hex[:12]}"


class Session:
    """One connection, without the driver's own BEGIN."""

    def __init__(self, url):
        self.connection = psycopg2.connect(url)
        self.connection.autocommit = True

    def __call__(self, statement, *values):
        """Returns the rows, if the statement has any."""
        with self.connection.cursor() as cursor:
            cursor.execute(statement, values or None)
            return cursor.fetchall() if cursor.description else None

    def close(self):
        self.connection.close()


def sql(url, statement, *values):
    with contextlib.closing(Session(url)) as session:
        return session(statement, *values)


def changed(url, *, user=None, hosts=None, database=None, **options):
    """The URL with these parts replaced, and these options added."""
    parts = urlsplit(url)
    login, _, old_hosts = parts.netloc.rpartition("@")
    query = "&".join(filter(None, [parts.query, *(f"{name}={value}" for name, value in options.items())]))
    return parts._replace(netloc=f"{user or login}@{','.join(hosts or [old_hosts])}", query=query,
                          path=f"/{database}" if database else parts.path).geturl()


def shared_database(stack):
    """The URL of a new database on the server that all tests share."""
    server, name = os.environ["WAYBILL_TEST_POSTGRES"], unique_name()
    sql(server, f"CREATE DATABASE {name}")
    stack.callback(sql, server, f"DROP DATABASE {name} WITH (FORCE)")
    return changed(server, database=name)


def new_role(stack):
    """The name of a role of the shared server. It must be made before the databases in which it gets rights."""
    server, name = os.environ["WAYBILL_TEST_POSTGRES"], unique_name()
    sql(server, f"CREATE ROLE {name} LOGIN")
    stack.callback(sql, server, f"DROP ROLE {name}")
    return name


class Server:
    """A private server or pooler. It has a `url` and a `host` once it has been started."""

    def __init__(self, stack, folder, options=QUICK):
        self.folder, self.options, self.url, self.host = folder, options, None, None
        stack.callback(run, SCRIPT, "kill", folder, status=None)

    def launch(self, verb, *words):
        self.url = run(SCRIPT, verb, self.folder, *words).stdout.strip()
        self.host = self.url.split("@")[1].split("/")[0]
        return self

    def start(self):
        return self.launch("start", "--", *self.options)

    def pool(self, server, *settings):
        return self.launch("pooler", server.folder, "--", *settings)

    def follow(self, primary):
        """Returns when it streams."""
        self.launch("standby", primary.folder, "--", *self.options)
        eventually(lambda: primary.has_standby("state = 'streaming'"), "the standby to stream")
        return self

    def has_standby(self, condition):
        return sql(self.url, f"SELECT 1 FROM pg_stat_replication WHERE {condition}")

    def set(self, name, value):
        """Open sessions get the setting too, with their next statement."""
        sql(self.url, f"ALTER SYSTEM SET {name} = %s", value)
        sql(self.url, "SELECT pg_reload_conf()")
        eventually(lambda: sql(self.url, f"SHOW {name}") == [(value,)], f"{name} to change")

    def require_standby(self):
        """From now on a commit waits until the standby has it."""
        self.set("synchronous_standby_names", "*")
        eventually(lambda: self.has_standby("sync_state = 'sync'"), "the standby to be synchronous")

    def await_standby(self):
        [(written,)] = sql(self.url, "SELECT pg_current_wal_flush_lsn()")
        eventually(lambda: self.has_standby(f"flush_lsn >= '{written}'"), "the standby to catch up")

    def promote(self):
        run(SCRIPT, "promote", self.folder)

    def stop(self):
        run(SCRIPT, "stop", self.folder)

    def kill(self):
        run(SCRIPT, "kill", self.folder)


def url_of_primary(*servers):
    """The URL that finds whichever of them takes writes."""
    return changed(servers[0].url, hosts=[server.host for server in servers], target_session_attrs="read-write")
