"""Every command, under each preset, leaves a healthy file of an application as it was.

The files are made by the newest SQLite, which the package apsw holds, with what only the application has. A seed
chooses their objects and settings. WAYBILL_TEST_SEED=N repeats a run.
"""

import contextlib
import os
import random
import re
import subprocess
import unittest

import apsw

from tests.support.testkit import WAYBILL, new_folder, rounds, run

# Each is a table with the column `name`, and what belongs to it.
OBJECTS = (
    "CREATE TABLE {t} (name); CREATE INDEX {t}_i ON {t} (lower(name))",
    "CREATE TABLE {t} (name); CREATE UNIQUE INDEX {t}_i ON {t} (mirror(name) DESC)",
    "CREATE TABLE {t} (name TEXT COLLATE NOCASE UNIQUE)",
    "CREATE TABLE {t} (name TEXT COLLATE backwards PRIMARY KEY) WITHOUT ROWID",
    "CREATE TABLE {t} (name, n); CREATE INDEX {t}_i ON {t} (n) WHERE lower(name) < 'f'",
    "CREATE TABLE {t} (name, low AS (lower(name)) STORED, back AS (mirror(name))); CREATE INDEX {t}_i ON {t} (back)",
    "CREATE TABLE {t} (id INTEGER PRIMARY KEY AUTOINCREMENT, name ANY CHECK (mirror(name) <> '')) STRICT",
    "CREATE TABLE {t} (name, size AS (octet_length(name)) STORED); CREATE INDEX {t}_i ON {t} (concat(name, 'x'))",
    "CREATE TABLE {t} (name, doc AS (jsonb_array(name)) STORED)",
    "CREATE TABLE {t} (name, b, PRIMARY KEY (name)) WITHOUT ROWID; CREATE VIEW {t}_v AS SELECT mirror(name) FROM {t}",
    "CREATE TABLE {t} (name, n); CREATE TRIGGER {t}_t AFTER INSERT ON {t} "
    "BEGIN UPDATE {t} SET n = mirror(new.name) WHERE rowid = new.rowid; END",
    "CREATE VIRTUAL TABLE {t} USING fts5 (name)",
    "CREATE VIRTUAL TABLE {t} USING fts5 (name); INSERT INTO {t} ({t}, rank) VALUES ('secure-delete', 1)",
    "CREATE VIRTUAL TABLE {t} USING fts5 (name, tokenize = porter)",
    "CREATE VIRTUAL TABLE {t} USING fts5 (name, tokenize = whole)",
    "CREATE VIRTUAL TABLE {t} USING fts5 (name, content = '', contentless_delete = 1)",
    "CREATE TABLE {t} (name); CREATE VIRTUAL TABLE {t}_own USING nothing_but_a_module",
)
# A SQLite before 3.45 can't load these, so Waybill may refuse the file.
NEWER_OBJECTS = (
    "CREATE TABLE {t} (name, doc DEFAULT '[]' CHECK (json_valid(doc, 1)))",
    "CREATE TABLE {t} (name, n DEFAULT 1_000)",
    "CREATE TABLE {t} (name); CREATE VIEW {t}_v AS SELECT group_concat(name ORDER BY name) FROM {t}",
)
NAMES = ("article", "waybill_photo", "waybill_delivery_note", "biz_event_log", "biz_outbox_rule", "biz_message_text",
         "idx_outbox_mine", "memo_data", "waybill_lost_and_found")
EVENT = '{{"event_no":"E{0}","aggregate_type":"A","aggregate_id":"{0}","event_type":"T","event_payload":"{1}"}}\n'
COMMANDS = (
    "init", "rules", "put", "subscriptions add all --to stdout:", "cancel E1", "stats", "list", "show E2", "who",
    "pause --all", "resume --all", "relay --to stdout: --allow-destination stdout: --drain", "send --again E2",
    "retry --status dead", "replay all --since 1h", "try all", "work --exec true --drain", "check", "doctor", "rollup",
    "subscriptions remove all", "archive --older-than 0s", "backup {folder}/backup.db", "purge --older-than 0s",
    "reconcile --consumer nobody", "setup --to stdout: -o {folder}/waybill.toml", "init --dry-run",
    "restore --force {folder}/backup.db", "serve",
)


class Module:
    """A virtual table that only the application knows. Nobody reads it."""

    def Create(self, *_):
        return "CREATE TABLE x (name)", self

    Connect = Create

    def Disconnect(self):
        pass


def whole_text_as_token(_connection, _arguments):
    return lambda text, _reason, _locale: [(0, len(text), text.decode().replace("\0", "") or "-")]


def connect(folder):
    database = apsw.Connection(str(folder / "app.db"))
    database.set_busy_timeout(60_000)
    for name in ("lower", "mirror"):
        database.create_scalar_function(name, lambda text: text[::-1], 1, deterministic=True)
    for name in ("NOCASE", "backwards"):
        database.create_collation(name, lambda one, other: (one < other) - (one > other))
    for name in ("porter", "whole"):
        database.register_fts5_tokenizer(name, whole_text_as_token)
    database.create_module("nothing_but_a_module", Module())
    database.execute("ATTACH ? AS history", (str(folder / "history.db"),))
    return database


def create(folder, chance, definitions):
    with contextlib.closing(connect(folder)) as database:
        database.execute(f"""PRAGMA page_size = {512 << chance.randrange(6)};
            PRAGMA auto_vacuum = {chance.randrange(3)}; PRAGMA user_version = 7; PRAGMA application_id = 1234;
            CREATE TABLE history.latest AS SELECT 1 AS value""")
        with database:
            for table, definition in zip(chance.sample(NAMES, len(definitions)), definitions, strict=True):
                database.execute(definition.format(t=table))
                database.executemany(f"INSERT INTO {table} (name) VALUES (?)", [
                    (f"{chance.choice(['Öl', 'äpfel', 'Brot'])} {n} " + "x" * chance.choice([1, 1, 1, 3000]),)
                    for n in range(chance.randrange(300))])
                database.execute(f"DELETE FROM {table} WHERE name LIKE '% 1%'")
            if chance.random() < 0.5:
                database.execute("ANALYZE main")
        return {name for (name,) in database.execute("SELECT name FROM sqlite_schema")} - {"sqlite_sequence"}


def state_of(folder, objects):
    with contextlib.closing(connect(folder)) as database:
        state = {name: database.execute(f"PRAGMA {name}").get for name in (
            "page_size", "auto_vacuum", "encoding", "user_version", "application_id", "history.journal_mode")}
        state["integrity"] = database.execute("PRAGMA integrity_check").get
        state["history"] = (folder / "history.db").read_bytes()
        for name, kind, root, text in list(database.execute("SELECT name, type, rootpage, sql FROM sqlite_schema")):
            if name == "sqlite_sequence":
                state |= {(name, row[0]): row for row in database.execute(f"SELECT * FROM {name}") if row[0] in objects}
            elif name in objects:
                has_rows = kind == "table" and root
                state[name] = text, list(database.execute(f"SELECT * FROM '{name}'")) if has_rows else []
        return state


def run_command(folder, store, command, preset):
    words = [WAYBILL, *command.format(folder=folder).split(), "--store", store]
    if command == "serve":
        with subprocess.Popen([*words, "--listen", "127.0.0.1:0"], stderr=subprocess.PIPE, text=True) as server:
            said = server.stderr.readline()
            server.terminate()
            return said + server.stderr.read()
    events = "".join(EVENT.format(n, "y" * 500) for n in range(50))
    done = run(*words, *(["--preset", preset] if command == "init" else []), stdin=events, status=None, cwd=folder)
    return done.stdout + done.stderr


class HealthyFiles(unittest.TestCase):
    def live_with(self, chance, preset, definitions):
        """Returns what the commands have said."""
        with contextlib.ExitStack() as stack:
            folder = new_folder(stack)
            objects = create(folder, chance, definitions)
            before = state_of(folder, objects)
            self.assertEqual(before["integrity"], "ok")
            store = f"sqlite:{folder}/app.db" + chance.choice(["", "?max_bytes=4MiB"])
            said = ""
            for command in COMMANDS:
                said += run_command(folder, store, command, preset)
                after = state_of(folder, objects)
                changed = [key for key in before | after if before.get(key) != after.get(key)]
                self.assertEqual(changed, [], f"after {command}:\n{said[-2000:]}")
            self.assertEqual(list(folder.glob("*corrupt*")), [])
            self.assertEqual(re.findall(".*(?:(?:is|was) damaged|is salvaged|Usage|unknown flag).*", said), [])
            return said

    def test_no_command_changes_the_applications_schema_rows_or_settings(self):
        seed = int(os.environ.get("WAYBILL_TEST_SEED") or random.randrange(2**32))
        print(f"SQLite {apsw.sqlite_lib_version()}; repeat with WAYBILL_TEST_SEED={seed}", flush=True)
        chance = random.Random(seed)
        for number in range(rounds(40)):
            preset = ("device", "production")[number % 2]
            definitions = chance.sample(OBJECTS, 6)
            with self.subTest(preset=preset, definitions=definitions):
                self.assertIn('"id":"E49"', self.live_with(chance, preset, definitions))
        for preset in ("device", "production"):
            for newer in NEWER_OBJECTS:
                with self.subTest(preset=preset, newer=newer):
                    said = self.live_with(chance, preset, [newer, *chance.sample(OBJECTS, 2)])
                    self.assertRegex(said, '"id":"E49"|a newer one may have written')


if __name__ == "__main__":
    unittest.main()
