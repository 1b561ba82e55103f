"""Empty databases of each kind, and the waybill command on them."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from urllib.parse import urlsplit

from tests.support.testkit import PATIENCE, eventually  # noqa: F401

KINDS = ("sqlite", "mariadb", "mysql9", "postgres")
DIALECTS = {"sqlite": "sqlite", "mariadb": "mysql", "mysql9": "mysql", "postgres": "postgres"}
RULES = "waybill_note WHERE name LIKE 'rules%'"


def waybill(verb, url, *words):
    done = subprocess.run([os.environ["WAYBILL_COMMAND"], verb, "--store", url, *words], capture_output=True,
                          stdin=subprocess.DEVNULL, text=True, timeout=PATIENCE, check=False)
    assert done.returncode == 0, f"waybill {verb}: exit status {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def drain(url):
    """Delivers what is due, and returns the CloudEvents."""
    return [json.loads(line) for line in waybill("relay", url, "--to", "stdout:", "--drain").split("\n")[:-1]]


def run_sql(url, sql):
    """Runs statements with the database's own client, and returns what that prints."""
    parts = urlsplit(url)
    if parts.scheme == "sqlite":
        command = ["sqlite3", "-bail", "-cmd", f".timeout {PATIENCE * 1000}", parts.path, sql]
    elif parts.scheme == "postgres":
        command = ["psql", "--no-psqlrc", "--set=ON_ERROR_STOP=1", "-qAt", f"--command={sql}", url]
    else:
        command = ["mariadb", "--no-defaults", f"--host={parts.hostname}", f"--port={parts.port or 3306}",
                   f"--user={parts.username}", f"--password={parts.password}", "--default-character-set=utf8mb4",
                   "--batch", "--skip-column-names", f"--execute={sql}", parts.path[1:]]
    # A list of sessions shows other tests' statements, which may be cut within a character.
    return subprocess.check_output(command, encoding="utf-8", errors="replace", timeout=PATIENCE).strip()


def make_older_store(url):
    """Creates a store as a plain `init` of an earlier release left it: no rules, and 5 attempts by default."""
    waybill("init", url)
    run_sql(url, f"DELETE FROM {RULES}")
    if url.startswith("sqlite"):
        run_sql(url, "PRAGMA writable_schema = ON; UPDATE sqlite_master "
                     "SET sql = replace(sql, 'DEFAULT 40', 'DEFAULT 5') WHERE name = 'biz_outbox_event'")
    else:
        run_sql(url, "ALTER TABLE biz_outbox_event ALTER COLUMN max_retry_count SET DEFAULT 5")


def servers():
    """Returns the URL of each kind's server. SQLite's is empty."""
    if not os.environ.get("WAYBILL_TEST_MYSQL") or not os.environ.get("WAYBILL_TEST_POSTGRES"):
        sys.exit("WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES must name servers; tools/test starts them")
    found = {"mariadb" if "MariaDB" in run_sql(url, "SELECT VERSION()") else "mysql9": url
             for url in os.environ["WAYBILL_TEST_MYSQL"].split()}
    return {"sqlite": "", **found, "postgres": os.environ["WAYBILL_TEST_POSTGRES"]}


@contextlib.contextmanager
def empty_database(server):
    """Yields the store URL of a database without tables on one of servers()."""
    if not server:
        with tempfile.TemporaryDirectory(prefix="waybill-clients.") as folder:
            yield f"sqlite:{Path(folder, 'orders.db')}"
        return
    name = f"waybill_clients_{uuid.uuid4().hex[:12]}"
    run_sql(server, f"CREATE DATABASE {name}")
    yield urlsplit(server)._replace(path=f"/{name}", query="").geturl()
    # After a failure an open transaction might block this, and the rows may help to find the cause.
    run_sql(server, f"DROP DATABASE {name}" + (" WITH (FORCE)" if server.startswith("postgres") else ""))
