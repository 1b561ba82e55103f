"""An application's database, and the waybill command beside it."""

import json
import os
import sys
import unittest
from contextlib import ExitStack

from tests.support.testkit import Session, changed, kind_of, new_folder, sql, unique_name, waybill


class InDatabase(unittest.TestCase):
    """Each test has a new database on the `server`, or without one a SQLite file."""

    kind = server = None

    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.folder, self.config = new_folder(self.stack), []
        self.url = f"sqlite:{self.folder}/shop.db"
        if self.server:
            name = unique_name()
            sql(self.server, f"CREATE DATABASE {name}")
            self.stack.callback(sql, self.server, f"DROP DATABASE {name}")
            self.url = changed(self.server, database=name)
        self.sql = self.stack.enter_context(Session(self.url))

    def value(self, statement):
        return self.sql(statement)[0][0]

    def column(self, statement):
        return [row[0] for row in self.sql(statement)]

    def configure(self, table):
        """From now on the commands have this as their [table] section."""
        (self.folder / "waybill.toml").write_text(f"[table]\n{table}\n")
        self.config = ["--config", self.folder / "waybill.toml"]

    def store(self, query):
        return self.url + ("&" if "?" in self.url else "?") + query if query else self.url

    def waybill(self, verb, *words, query="", **how):
        return waybill(verb, self.store(query), *self.config, *words, **how)

    def drain(self, *words, query=""):
        lines = self.waybill("relay", "--to", "stdout:?format=event", "--drain", *words, query=query).stdout
        return [json.loads(line) for line in lines.splitlines()]

    def complaints(self, query=""):
        """The findings of `doctor` that are warnings or errors, by name."""
        lines = self.waybill("doctor", "--json", query=query, status=None).stdout.splitlines()
        self.assertTrue(lines)
        return {one["name"]: one for one in map(json.loads, lines) if one["level"] != "ok"}


def shared_server(kind):
    """Returns the URL of the server of that kind that tests share. Without one the test is skipped, except in CI."""
    if kind == "postgres":
        url = os.environ.get("WAYBILL_TEST_POSTGRES")
    else:
        url = next((one for one in os.environ.get("WAYBILL_TEST_MYSQL", "").split() if kind_of(one) == kind), None)
    if not url:
        print(f"WAYBILL_TEST_MYSQL and WAYBILL_TEST_POSTGRES name no server of the kind {kind}")
        sys.exit(1 if os.environ.get("CI") or kind == "postgres" else 77)
    return url
