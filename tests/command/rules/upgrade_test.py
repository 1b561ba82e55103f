"""Stores of earlier releases: an upgrade deletes nothing that was kept, and what flowed still flows.

Each older store is made from today's printed SQL, less what its format did not have yet.
"""

import contextlib
import json
import os
import re
import unittest
from dataclasses import dataclass, replace

from tests.command.rules.rules_test import OnStore
from tests.support.testkit import Session, changed, sql, unique_name

FIRST_PRESET = {"order": "aggregate", "dead-head": "block", "purge-after": "7d", "retry": "10s,10m,6h,3d",
                "retry_on": "4xx", "on-failing": "wait", "write-once": "yes", "batch": "100..1000", "pipeline": "yes",
                "idle-poll": "1s", "sources": "yes", "check": "strict", "indexes": "lean"}
LATER_PRESET = FIRST_PRESET | {"retry": "exponential:500ms,1.5,6h;attempts=40", "probes": "proportional"}


@dataclass(frozen=True)
class Format:
    has_postgres: bool = False
    has_subscription_tables: bool = False
    has_inbox_default: bool = False  # On SQLite.
    has_room_column: bool = False  # On MySQL.
    has_qualified_function: bool = False  # On PostgreSQL, waybill_append names its tables with their schema.
    has_maker_note: bool = False
    has_age_indexes: bool = False  # They are those of the subscription tables.
    has_insert_time: bool = False  # On MySQL.
    preset: dict | None = None  # The rules of `production`, if the release had presets.


def formats():
    """Each format is the one before it with some changes."""
    format_ = Format()
    for name, changes in {
        "first": {},
        "subscription tables": {"has_subscription_tables": True},
        "PostgreSQL and waybill_room": {"has_postgres": True, "has_inbox_default": True, "has_room_column": True},
        "maker's note": {"has_room_column": False, "has_qualified_function": True, "has_maker_note": True},
        "stored rules": {"preset": FIRST_PRESET},
        "forty attempts in the preset": {"preset": LATER_PRESET},
        "indexes of ages": {"has_age_indexes": True},
        "insert_time": {"has_insert_time": True},
    }.items():
        format_ = replace(format_, **changes)
        yield name, format_


FORMATS = dict(formats())
PREVIOUS = FORMATS["indexes of ages"]
HISTORY = {"old success", "old cancellation", "old archived"}


def older_statements(script, format_):
    limits = iter(["5", "3", "5"])  # They are those of the outbox, the jobs, and waybill_append.
    script = re.sub(r"(?i)(max_retry_count +int\w* (?:NOT NULL )?DEFAULT )40", lambda one: one[1] + next(limits),
                    script)
    if not format_.has_inbox_default:
        script = re.sub(r"(consume_time INTEGER NOT NULL) DEFAULT .*,", r"\1,", script)
    if not format_.has_qualified_function:
        script = script.replace("'@events', events", "'@events', 'biz_outbox_event'")
    if not format_.has_age_indexes:
        script = re.sub(r",\n +KEY idx_(queue_age|queue_event|held_age) .*\)", "", script)
        script = re.sub(r"CREATE INDEX IF NOT EXISTS idx_(queue_age|queue_event|held_age|held_by_event) .*\n\n", "",
                        script)
    return [one for one in script.split(";\n\n") if one.strip() and "AS once" not in one
            and (format_.has_subscription_tables or "waybill_subscription" not in one)]


class OnOlderStore(OnStore):
    in_days = ""  # The SQL for the time that is {} days from now.
    former_options = ""  # They were the defaults without a preset.

    def make_older_store(self, format_=PREVIOUS, has_preset=False):
        script = self.ask("init", "--print-sql", query="" if has_preset else self.former_options).stdout
        notes = {"maker of biz_message_event": "waybill"} if format_.has_maker_note else {}
        if has_preset:
            rules = {name: {"value": value, "origin": "preset"} for name, value in format_.preset.items()}
            notes["rules"] = json.dumps(rules | {"preset": {"value": "production", "origin": "init"}})
        with Session(self.url) as session:
            session.each(*older_statements(script, format_),
                         *(f"INSERT INTO waybill_note (name, value) VALUES {one}" for one in notes.items()))
            if format_.has_room_column and self.url.startswith("mysql"):
                session("ALTER TABLE biz_outbox_event ADD waybill_room VARBINARY(56) "
                        "AS (IF(last_publish_time IS NULL, REPEAT(' ', 56), NULL)) STORED INVISIBLE")
            if format_.has_insert_time and self.url.startswith("mysql"):
                session("ALTER TABLE biz_outbox_event ADD insert_time DATETIME(6) "
                        "DEFAULT CURRENT_TIMESTAMP(6) INVISIBLE")

    def event(self, number, aggregate=None, topic="good", days=0, **columns):
        """Returns the INSERT of an event that was written and last changed so many days from now."""
        values = {"event_no": repr(number), "aggregate_type": "'ORDER'", "aggregate_id": repr(aggregate or number),
                  "event_type": "'PAID'", "event_source": "'shop'", "publish_channel": "'MQ'", "topic": repr(topic),
                  "event_payload": "'{}'", "create_time": self.in_days.format(days),
                  "update_time": self.in_days.format(days)} | columns
        return f"INSERT INTO biz_outbox_event ({', '.join(values)}) VALUES ({', '.join(map(str, values.values()))})"

    def write(self, *statements):
        with Session(self.url) as session:
            session.each(*statements)

    def write_history(self):
        self.write(self.event("old archived", days=-30, publish_status=2))
        self.ask("archive", "--older-than", "10d")
        self.write(self.event("old success", days=-30, publish_status=2),
                   self.event("old cancellation", days=-30, publish_status=4))

    def stored(self):
        return {number for number, in sql(self.url, "SELECT event_no FROM biz_outbox_event UNION ALL "
                                                    "SELECT event_no FROM biz_outbox_event_archive")}

    def limits(self, table="biz_outbox_event", where="topic = 'bad'"):
        return dict(sql(self.url, f"SELECT event_no, max_retry_count FROM {table} WHERE {where}"))

    def relay(self, *words):
        """Returns the delivered numbers. An event that fails shows in its row how many attempts it gets."""
        done = self.ask("relay", "--to", "good=stdout:?format=event", "--to", "bad=exec:false", "--drain",
                        "--retry", "1h;attempts=12", *words)
        return {json.loads(line)["event_no"] for line in done.stdout.splitlines()}

    def notes_of_rules(self):
        return sorted(sql(self.url, "SELECT name, value FROM waybill_note WHERE name LIKE 'rules%'"))

    def upgrade(self, format_, has_preset):
        self.new_store()
        self.make_older_store(format_, has_preset)
        self.write_history()
        self.write(self.event("recent success", days=-1, publish_status=2),
                   self.event("dead", days=-30, publish_status=3, retry_count=5),
                   self.event("behind dead", "dead"),
                   self.event("scheduled", next_retry_time=self.in_days.format(1)),
                   self.event("behind scheduled", "scheduled"),
                   self.event("old five", topic="bad"),
                   self.event("old seven", topic="bad", max_retry_count=7))
        rules, before = self.notes_of_rules(), self.stored()
        self.ask("init")
        self.assertEqual(self.ask("init", "--dry-run").stdout, "")
        self.write(self.event("new five", topic="bad", max_retry_count=5), self.event("new unset", topic="bad"))

        flowing = {"behind scheduled"} if has_preset else {"behind scheduled", "behind dead"}
        self.assertEqual(self.relay("--create-tables"), flowing)
        # With the preset, the history was purged before the upgrade too. That shows that maintenance has run.
        self.assertEqual(before - self.stored(), HISTORY if has_preset else set())
        self.assertEqual(self.limits(), {"old five": 12, "old seven": 7, "new five": 5, "new unset": 12})
        self.assertEqual(self.notes_of_rules(), rules)
        self.assertEqual(sql(self.url, "SELECT event_no, next_retry_time IS NULL FROM biz_outbox_event "
                                       "WHERE event_no IN ('dead', 'scheduled') ORDER BY id"),
                         [("dead", True), ("scheduled", False)])


class OnEveryStore:
    def test_a_store_of_each_format_keeps_its_events_and_its_flow(self):
        for name, format_ in FORMATS.items():
            if format_.has_postgres or not self.url.startswith("postgres"):
                for has_preset in (False, True) if format_.preset else (False,):
                    with self.subTest(format=name, has_preset=has_preset):
                        self.upgrade(format_, has_preset)

    def test_before_the_first_init_five_means_not_set_and_create_tables_records_nothing(self):
        self.make_older_store()
        self.write_history()
        self.write(self.event("five", topic="bad"))
        self.relay("--create-tables", "--dead-head", "skip")
        self.assertEqual((self.limits(), self.stored(), self.notes_of_rules()), ({"five": 12}, HISTORY | {"five"}, []))

    def test_old_jobs_get_the_policys_attempts_and_new_ones_their_own(self):
        def job(number, limit=None):
            return (f"INSERT INTO biz_message_event (event_no, biz_type, biz_id, event_type, event_source, "
                    f"event_payload{', max_retry_count' if limit else ''}) "
                    f"VALUES ('{number}', 'MAIL', '{number}', 'SEND', 'shop', '{{}}'{f', {limit}' if limit else ''})")

        self.make_older_store()
        self.write(job("old three"), job("old five", 5))
        self.ask("init")
        self.write(job("new three", 3), job("new unset"))
        self.ask("work", "--exec", "false", "--drain", "--retry", "1h;attempts=12")
        self.assertEqual(self.limits("biz_message_event", "1 = 1"),
                         {"old three": 12, "old five": 12, "new three": 3, "new unset": 12})

    def test_printed_sql_that_goes_on_after_errors_gives_an_older_store_no_rules(self):
        self.make_older_store()
        for has_rows in False, True:
            if has_rows:  # Without the note, only the rows show that the table is not new.
                self.write_history()
                self.write("DELETE FROM waybill_note")
            with Session(self.url) as client:
                for statement in self.ask("init", "--print-sql", "--dialect", "any").stdout.split(";\n\n"):
                    with contextlib.suppress(*client.errors):
                        client(statement)
            self.assertEqual(sql(self.url, "SELECT name FROM waybill_note WHERE name IN ('rules', 'former attempts')"),
                             [])

    def test_an_older_backup_gets_no_rules_from_the_store_that_it_replaces_or_creates(self):
        self.make_older_store()
        self.write_history()
        backup = self.folder / "backup"
        self.ask("backup", backup)
        for replaces in True, False:
            self.new_store()
            if replaces:
                self.ask("init", "--preset", "device")  # On SQLite it has a copy of its rules beside the file.
            self.ask("restore", backup, *(["--force"] if replaces else []))
            self.ask("init")
            self.relay()
            self.assertEqual((self.stored(), self.notes_of_rules()), (HISTORY, []))


class OnServer(OnEveryStore):
    def assert_default_is_left_for_later(self, said, reason):
        self.assertIn(reason, said)
        self.write(self.event("early", topic="bad"))
        self.assertEqual(self.limits(), {"early": 5})

    def assert_init_catches_up(self):
        self.assertIn("changed the default of max_retry_count in biz_outbox_event", self.ask("init").stderr)
        self.write(self.event("late", topic="bad", max_retry_count=5))
        self.relay()
        self.assertEqual(self.limits(), {"early": 12, "late": 5})

    def test_init_beside_an_open_transaction_leaves_the_default_for_later(self):
        self.make_older_store()
        with Session(self.url) as writer:
            writer.each("BEGIN", self.event("uncommitted"))
            said = self.ask("init").stderr
            writer("ROLLBACK")
        self.assert_default_is_left_for_later(said, "a transaction is using the table")
        self.assert_init_catches_up()

    def test_init_by_an_account_that_may_not_alter_tables_leaves_the_default_for_later(self):
        self.make_older_store()
        owner, user = self.url, unique_name()
        self.create_account(user)
        self.url = changed(owner, user=f"{user}:secret")
        said = self.ask("init").stderr
        self.url = owner
        self.assert_default_is_left_for_later(said, "may not alter the table")
        self.assert_init_catches_up()


class OnSqlite(OnOlderStore, OnEveryStore):
    in_days = "(unixepoch() + {} * 86400) * 1000000"


class OnPostgres(OnOlderStore, OnServer):
    server = os.environ["WAYBILL_TEST_POSTGRES"].split()[0]
    in_days = "now() + {} * INTERVAL '1 day'"

    def create_account(self, user):
        self.write(f"CREATE USER {user} PASSWORD 'secret'",
                   f"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO {user}")
        self.addCleanup(self.write, f"DROP OWNED BY {user}", f"DROP USER {user}")

    def test_init_makes_forty_the_default_of_waybill_append(self):
        self.make_older_store()
        self.ask("init")
        self.write("SELECT waybill_append('E1', 'ORDER', '1', 'PAID', '{}', topic => 'bad')")
        self.assertEqual(self.limits(), {"E1": 40})


class OnMysql(OnServer):
    in_days = "UTC_TIMESTAMP(6) + INTERVAL {} DAY"
    former_options = "payload=json&indexes=full"

    def create_account(self, user):
        self.write(f"CREATE USER {user} IDENTIFIED BY 'secret'",
                   f"GRANT SELECT, INSERT, UPDATE, DELETE, CREATE ON * TO {user}")
        self.addCleanup(self.write, f"DROP USER {user}")


for number, url in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnMysql, OnOlderStore), {"server": url})

if __name__ == "__main__":
    unittest.main()
