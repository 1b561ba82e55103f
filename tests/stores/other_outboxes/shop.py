"""An application that has one product's table in a database of its own, and the waybill command beside it."""

import json
import os
import subprocess
import sys
import tempfile
import unittest
from contextlib import closing, contextmanager
from pathlib import Path

from tests.trials.soak.stores import Mysql, Postgres, Sqlite
from tests.support.testkit import PATIENCE, eventually, kind_of  # noqa: F401

WAYBILL = os.environ["WAYBILL_COMMAND"]
IN_UTC = {"mysql": "SET time_zone = '+00:00'", "postgres": "SET TIME ZONE 'UTC'"}


def server_of(kind):
    """The URL of the server of that kind, or None."""
    if kind == "postgres":
        return os.environ.get("WAYBILL_TEST_POSTGRES")
    return next((url for url in os.environ.get("WAYBILL_TEST_MYSQL", "").split() if kind_of(url) == kind), None)


class Shop:
    """Without a server its database is a file in the folder."""

    def __init__(self, form, server, folder):
        kind = Postgres if server and server.startswith("postgres") else Mysql
        self.database = kind(server) if server else Sqlite(Path(folder) / "shop.db")
        self.form, self.is_file = form(self.database.dialect), not server
        self.url = f"{self.database.url}{'&' if '?' in self.database.url else '?'}table={form.product}{form.zone}"
        self.folder, self.options = Path(folder), []
        self.table = self.form.quoted(form.table)
        with self.transaction() as cursor:
            for statement in getattr(self.form, self.database.dialect):
                cursor.execute(statement)

    def close(self):
        self.database.close()

    def configure(self, table):
        """From now on the commands have this as their [table] section."""
        (self.folder / "waybill.toml").write_text(f"[table]\n{table}\n")
        self.options = ["--config", str(self.folder / "waybill.toml")]

    @contextmanager
    def transaction(self):
        with closing(self.database.connect()) as connection:
            cursor = connection.cursor()
            cursor.execute(self.database.begin)
            if not self.is_file:
                cursor.execute(IN_UTC[self.database.dialect])
            yield cursor
            connection.commit()

    def write(self, numbers, may_delete=True, **changes):
        """One transaction inserts these rows, with other values in the columns that `changes` names."""
        self.insert([self.form.row(number) | changes for number in numbers], may_delete)

    def insert(self, rows, may_delete=True):
        marks = ", ".join([self.database.mark] * len(rows[0]))
        with self.transaction() as cursor:
            cursor.executemany(f"INSERT INTO {self.table} ({self.names(*rows[0])}) VALUES ({marks})",
                               [list(row.values()) for row in rows])
            if self.form.deletes_at_once and may_delete:
                cursor.executemany(f"DELETE FROM {self.table} WHERE id = {self.database.mark}",
                                   [[row["id"]] for row in rows])

    def names(self, *columns):
        return ", ".join(map(self.form.quoted, columns))

    def rows(self, columns="*", condition="1 = 1"):
        with self.transaction() as cursor:
            cursor.execute(f"SELECT {columns} FROM {self.table} WHERE {condition} ORDER BY 1")
            return list(cursor.fetchall())

    def words(self, verb, *words):
        return [WAYBILL, verb, "--store", self.url, *self.options, *map(str, words)]

    def log_of(self, verb):
        return subprocess.run(self.words(verb), capture_output=True, text=True, timeout=PATIENCE, check=False).stderr

    def waybill(self, verb, *words, statuses=(0,), timeout=PATIENCE):
        done = subprocess.run(self.words(verb, *words), capture_output=True, text=True, timeout=timeout, check=False)
        if done.returncode not in statuses:
            raise AssertionError(f"waybill {verb} ended with {done.returncode}: {done.stdout[-2000:]} {done.stderr}")
        return done.stdout

    def drain(self):
        return [json.loads(line) for line in self.waybill("relay", "--to", "stdout:", "--drain").splitlines()]

    def unfinished(self):
        by_status = json.loads(self.waybill("stats", "--json"))["by_status"]
        return by_status["pending"] + by_status["in_progress"] + by_status["failed"]


class ShopCase(unittest.TestCase):
    server = None

    def shop(self, form):
        if not self.server and not form.sqlite:
            self.skipTest("the product has no table on SQLite")
        shop = Shop(form, self.server, self.enterContext(tempfile.TemporaryDirectory(prefix="waybill-products.")))
        self.addCleanup(shop.close)
        return shop


def main():
    """Runs the script's tests on the kind of database that its first argument names."""
    kind = sys.argv.pop(1)
    if kind != "sqlite":
        ShopCase.server = server_of(kind)
        if not ShopCase.server:
            print(f"WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES name no server of the kind {kind}")
            sys.exit(1 if os.environ.get("CI") or kind == "postgres" else 77)
    unittest.main()
