"""An application with a store, and its operator, who does what is printed."""

import json
import os
import re
import subprocess
import unittest
from contextlib import ExitStack
from pathlib import Path

from tests import ROOT
from tests.support.testkit import WAYBILL, Session, changed, eventually, new_folder, run, sql, steps_of, unique_name

REFERENCE = dict(re.findall(r'string_view k(\w+) = R"\((.*?)\)";',
                            (ROOT / "tests/stores/mysql/seed_statements.hpp").read_text(), re.DOTALL))
PAGES = " ".join(" ".join((ROOT / f"docs/{page}.md").read_text().split())
                 for page in ("operating/alerts", "operating/stuck", "reference/errors"))
_EVENT = ("INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
          "publish_channel, topic, event_payload) VALUES ({n}, 'E{n}', 'ORDER', '1', 'PAID', 'shop', 'MQ', 'a', '{n}')")
# For each kind of table: its name, the option of the store's URL, its definition, and the INSERT of event n.
TABLES = {
    "own": ("biz_outbox_event", "", [], _EVENT.replace("(id, ", "(").replace("({n}, ", "(")),
    "reference": ("biz_outbox_event", "", [REFERENCE["OutboxTable"].replace("0900_ai_ci", "general_ci"),
                                           REFERENCE["OutboxIndexes"]], _EVENT),
    "jobs": ("biz_message_event", "table=biz_message_event", [],
             "INSERT INTO biz_message_event (event_no, event_type, event_source, biz_type, biz_id, event_payload) "
             "VALUES ('E{n}', 'PAID', 'shop', 'ORDER', '1', '{n}')"),
    "status": ("outbox", "table=outbox", [
        """CREATE TABLE outbox (id BIGINT PRIMARY KEY, business_id VARCHAR(64) NOT NULL, message_type VARCHAR(64),
           payload TEXT, status VARCHAR(16) NOT NULL DEFAULT 'PENDING', retry_count INT DEFAULT 0,
           create_time TIMESTAMP DEFAULT CURRENT_TIMESTAMP, update_time TIMESTAMP DEFAULT CURRENT_TIMESTAMP)"""],
        "INSERT INTO outbox (id, business_id, message_type, payload) VALUES ({n}, '1', 'PAID', '{n}')"),
    "text-key": ("domain_event_outbox", "table=domain_event_outbox", [
        """CREATE TABLE domain_event_outbox (event_id VARCHAR(36) PRIMARY KEY, aggregate_type VARCHAR(64),
           aggregate_id VARCHAR(64), event_name VARCHAR(64), payload TEXT, status INT NOT NULL)"""],
        "INSERT INTO domain_event_outbox VALUES ('E{n}', 'ORDER', '1', 'PAID', '{n}', 0)"),
    "no-status": ("outboxevent", "table=debezium", [
        """CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(64), aggregateid VARCHAR(64),
           type VARCHAR(64), payload TEXT)"""], "INSERT INTO outboxevent VALUES ('E{n}', 'ORDER', '1', 'PAID', '{n}')"),
}


class Shop(unittest.TestCase):
    """Each test has a new database on the `server`, or without one a SQLite file. An event's payload is its number."""

    kind, server = "sqlite", None

    def setUp(self):
        self.stack = self.enterContext(ExitStack())
        self.folder, self.name, self.written = new_folder(self.stack), unique_name(), []
        self.values = {}
        self.url = self.login = f"sqlite:{self.folder}/shop.db"
        if self.server:
            self.stack.callback(sql, self.server, f"DROP USER IF EXISTS {self.name}")
            sql(self.server, f"CREATE DATABASE {self.name}")
            self.stack.callback(sql, self.server, f"DROP DATABASE {self.name}")
            self.url = self.login = changed(self.server, database=self.name)
        self.variables = {name: value for name, value in os.environ.items() if not name.startswith("WAYBILL_")}
        self.variables["PATH"] = f"{Path(WAYBILL).parent}:{os.environ['PATH']}"

    def sql(self, *statements):
        with Session(self.url) as session:
            return session.each(*statements)

    def shell(self, command, **how):
        return run("sh", "-c", command, cwd=self.folder, env=self.variables, **how)

    def said(self, command):
        return self.shell(command, status=None).stdout

    def see(self, words, command="waybill stats --json"):
        """Waits for the command to print these words, and returns all that it prints then."""
        return eventually(lambda: words in (said := self.said(command)) and said,
                          lambda: f"'{words}' in {self.said(command)}")

    def spawn(self, *words):
        process = self.stack.enter_context(
            subprocess.Popen([WAYBILL, *words], env=self.variables, stderr=subprocess.DEVNULL))
        self.stack.callback(process.kill)
        return process

    def do(self, *steps):
        """A step is a function of the shop, a statement for the database's administrator, or a command."""
        for step in steps:
            if callable(step):
                step(self)
            else:
                (self.sql if step[0].isupper() else self.shell)(step)

    def follow(self, advice):
        self.assertTrue(steps_of(advice), advice)
        if option := re.search(r"` with (\S+) in the store's URL", advice):
            self.use_option(option[1])
        self.do(*map(self.filled, steps_of(advice)))

    def filled(self, step):
        """Replaces the placeholders, such as URL, that have `values`."""
        return re.sub(r"\b[A-Z_]{3,}\b", lambda word: self.values.get(word[0], word[0]), step)

    def use_option(self, option):
        self.option = option
        self.configure()

    def create(self, table):
        self.table, self.option, definition, self.insert = TABLES[table]
        self.do(*definition)

    def open(self, table="own"):
        self.create(table)
        self.configure()
        self.shell("waybill init")

    def store(self):
        return self.login + ("&" if "?" in self.login else "?") + self.option if self.option else self.login

    def configure(self, more=""):
        path = self.folder / "shop.toml"
        path.touch(mode=0o600)
        path.write_text(f"store = {json.dumps(self.store())}\n{more}")
        self.variables["WAYBILL_CONFIG"] = str(path)

    def use_new_account(self, *readable):
        password = "PASSWORD" if self.kind == "postgres" else "IDENTIFIED BY"
        self.sql(f"CREATE USER {self.name} {password} 'secret'",
                 *(f"GRANT SELECT ON {table} TO {self.name}" for table in readable))
        self.login = changed(self.url, user=f"{self.name}:secret")
        self.configure()

    def write(self, count=2):
        numbers = range(len(self.written) + 1, len(self.written) + 1 + count)
        self.sql("BEGIN", *(self.insert.format(n=number) for number in numbers), "COMMIT")
        self.written += numbers

    def doctor(self, flags=""):
        lines = self.shell(f"waybill doctor --json {flags}", status=None).stdout.splitlines()
        self.assertTrue(lines)
        return [json.loads(line) for line in lines]

    def drain(self, relay="waybill relay --to stdout:?format=payload"):
        done = self.shell(f"{relay} --drain")
        self.assertNotIn("denied", done.stderr)
        return [int(line) for line in done.stdout.splitlines()]


def add_tests(case, method, rows):
    """Gives the class a test for each row of the dictionary."""
    for name, row in rows.items():
        title = re.sub(r"\W+", "_", f"test {method.__name__} {name}")
        setattr(case, title, lambda self, row=row: method(self, row))
