"""Whatever creates a table of events records the preset, and a table with a history gets none unasked."""

import json
import os
import unittest

from tests.command.rules.rules_test import OnStore
from tests.support.testkit import Session, sql

JOBS = "table=biz_message_event"
RELAY = ("--to", "stdout:?format=payload", "--drain")
OLD_EVENT = ("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
             "publish_channel, event_payload, publish_status, create_time, update_time) "
             "VALUES ('old', 'ORDER', '1', 'PAID', 'shop', 'MQ', '{}', 2, '2020-01-01', '2020-01-01')")


class OnNewStore(OnStore):
    def stored_rules(self, *words, query=""):
        return {one["rule"]: one["value"] for one in self.objects("rules", *words, query=query)
                if one["origin"] != "default"}

    def run_printed_sql(self, *words, query=""):
        script = self.ask("init", "--print-sql", *words, query=query).stdout
        with Session(self.url) as client:
            client.each(*filter(str.strip, script.split(";\n\n")))

    def create_users_table(self, *statuses):
        """Its rows are events of one aggregate. Returns the flags that name it."""
        sql(self.url, "CREATE TABLE mails (id INT PRIMARY KEY, body VARCHAR(20), state INT, owner VARCHAR(20))")
        for number, status in enumerate(statuses, 1):
            sql(self.url, f"INSERT INTO mails VALUES ({number}, '{number}', {status}, 'ann')")
        config = self.folder / "waybill.toml"
        config.write_text('[table]\nname = "mails"\nstatus = {pending = 0, succeeded = 1, failed = 2}\n'
                          'columns = {event_payload = "body", publish_status = "state", aggregate_id = "owner"}\n')
        return "--config", config


class OnEveryStore:
    def test_every_way_of_creating_a_store_records_the_same_rules_for_the_outbox_and_the_jobs(self):
        self.assertIn("would store the rules of the preset production", self.ask("init", "--dry-run").stdout)
        self.ask("init")
        outbox, jobs = self.stored_rules(), self.stored_rules(query=JOBS)
        self.assertEqual([outbox[name] for name in ("preset", "dead-head", "purge-after", "write-once")],
                         ["production", "block", "7d", "yes"])
        self.assertEqual(jobs, {name: outbox[name] for name in outbox.keys() - {"purge-after", "write-once"}})
        for way, create in {
            "relay": lambda: self.ask("relay", "--create-tables", *RELAY),
            "work": lambda: self.ask("work", "--create-tables", "--exec", "true", "--drain"),
            "init for the jobs": lambda: self.ask("init", query=JOBS),
            "printed SQL": self.run_printed_sql,
        }.items():
            with self.subTest(way):
                self.new_store()
                create()
                self.assertEqual((self.stored_rules(), self.stored_rules(query=JOBS)), (outbox, jobs))

    def test_in_a_store_from_printed_sql_five_attempts_are_five_without_any_init(self):
        self.run_printed_sql()
        self.ask("put", stdin=json.dumps({"event_no": "E1", "aggregate_type": "ORDER", "aggregate_id": "1",
                                          "event_type": "PAID", "event_payload": {}, "max_retry_count": 5}))
        self.ask("relay", "--to", "exec:false", "--drain")
        self.assertEqual(sql(self.url, "SELECT retry_count, max_retry_count FROM biz_outbox_event"), [(1, 5)])

    def test_the_first_init_of_a_users_table_records_the_preset_unless_old_dead_rows_would_block(self):
        for create in lambda *words: self.ask("init", *words), self.run_printed_sql:
            for first_status, preset in (1, "production"), (2, None):
                with self.subTest(first_status=first_status, create=create):
                    self.new_store()
                    table = self.create_users_table(first_status, 0)
                    create(*table)
                    self.assertEqual(self.stored_rules(*table).get("preset"), preset)
                    self.assertEqual(self.ask("relay", *table, *RELAY).stdout, "2\n")


class OnServer(OnEveryStore):
    def test_a_new_outbox_gets_no_preset_beside_an_archive_that_has_events(self):
        self.ask("init")
        self.put("E1")
        self.ask("relay", *RELAY)
        self.ask("archive", "--older-than", "0s")
        for table in "biz_outbox_event", "waybill_schema", "waybill_note":
            sql(self.url, f"DROP TABLE {table}")
        self.ask("init")
        self.assertEqual(self.stored_rules(), {})


class OnSqlite(OnNewStore, OnEveryStore):
    def test_a_relay_that_creates_the_tables_records_its_flags(self):
        names = "order", "dead-head", "archive-after", "purge-after"
        for flags, values in (
            (["--order", "none", "--dead-head", "skip", "--purge-after", "1h"], ["none", "skip", None, "1h"]),
            (["--archive-after", "30d"], ["aggregate", "block", "30d", "never"]),
            (["--purge-after", "never"], ["aggregate", "block", None, "never"]),
        ):
            with self.subTest(flags):
                self.new_store()
                self.assertNotIn("warning", self.ask("relay", "--create-tables", *flags, *RELAY).stderr)
                self.assertEqual([self.stored_rules().get(name) for name in names], values)

    def test_a_relay_that_finds_the_tables_records_no_flag(self):
        self.ask("init")
        before = self.stored_rules()
        self.ask("relay", "--create-tables", "--order", "none", "--purge-after", "1h", *RELAY)
        self.assertEqual(self.stored_rules(), before)

    def test_plain_init_updates_a_limit_from_its_url_unless_an_operator_has_set_it(self):
        self.ask("init", query="max_events=5")
        self.assertIn("max_events: 5 -> 6", self.ask("init", query="max_events=6").stderr)
        self.ask("rules", "max_events=7")
        self.ask("init", query="max_events=8")
        self.assertEqual(self.stored_rules()["max_events"], "7")

    def test_a_second_delivery_table_gives_an_older_users_table_no_preset(self):
        table = self.create_users_table(0)
        self.ask("init", *table)
        self.ask("rules", *table, "preset=")
        sql(self.url, "DELETE FROM waybill_note WHERE name = 'rules of mails'")
        table[1].write_text(table[1].read_text() + 'delivery_table = "other_delivery"\n')
        self.ask("init", *table)
        self.assertEqual(self.stored_rules(*table), {})

    def test_a_retired_rule_takes_only_the_value_that_is_always_in_effect(self):
        self.ask("init")
        for name, value, other in (("on-failing", "wait", "count"), ("probes", "proportional", "doubling"),
                                   ("check", "strict", "usual"), ("retry_on", "4xx", "none"), ("pipeline", "yes", "no"),
                                   ("sources", "yes", "no"), ("indexes", "lean", "full")):
            self.ask("rules", f"{name}={value}")
            self.assertIn(f"the rule {name} is retired", self.ask("rules", f"{name}={other}", status=2).stderr)

    def test_doctor_and_a_relay_warn_of_a_retired_rule_only_if_it_has_another_value(self):
        self.ask("init")
        stored = {"check": {"value": "usual", "origin": "command"}, "pipeline": {"value": "yes", "origin": "preset"}}
        sql(self.url, "UPDATE waybill_note SET value = ? WHERE name = 'rules'", json.dumps(stored))
        for said in self.ask("doctor", status=None).stdout, self.ask("relay", *RELAY).stderr:
            self.assertIn("has check=usual", said)
            self.assertNotIn("pipeline", said)
        self.ask("rules", "check=")
        self.assertNotIn("retired", self.ask("doctor").stdout)


class OnPostgres(OnNewStore, OnServer):
    server = os.environ["WAYBILL_TEST_POSTGRES"].split()[0]

    def test_a_converted_table_gets_no_preset(self):
        self.ask("init")
        for table in "waybill_schema", "waybill_note":
            sql(self.url, f"DROP TABLE {table}")
        self.ask("init", query="convert=true")
        self.assertEqual(self.stored_rules(), {})


class OnMysql(OnServer):
    def create_applications_outbox(self):
        """It has the columns of Waybill's, but the times and the collation of an application's own table."""
        script = self.ask("init", "--print-sql", "--dialect", "any").stdout.split(";\n\n")
        sql(self.url, "DROP TABLE IF EXISTS biz_outbox_event")
        sql(self.url, next(one for one in script if "EXISTS biz_outbox_event (" in one))
        sql(self.url, "ALTER TABLE biz_outbox_event MODIFY event_no varchar(64) COLLATE utf8mb4_general_ci NOT NULL, "
                      "MODIFY create_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP, "
                      "MODIFY update_time datetime NOT NULL DEFAULT CURRENT_TIMESTAMP, "
                      "MODIFY last_publish_time datetime")

    def test_the_applications_own_outbox_gets_no_preset_even_if_it_is_empty_or_is_converted(self):
        for way, create in {"init": lambda: self.ask("init"),
                            "convert": lambda: self.ask("init", query="convert=true"),
                            "relay": lambda: self.ask("relay", "--create-tables", *RELAY),
                            "printed SQL": self.run_printed_sql}.items():
            with self.subTest(way):
                self.new_store()
                self.create_applications_outbox()
                create()
                self.assertNotIn("preset", self.stored_rules())

    def test_in_a_store_from_printed_sql_with_a_time_zone_plain_inserts_and_waybill_agree_on_the_time(self):
        self.run_printed_sql(query="time_zone=%2B08:00")
        self.put("E1")
        sql(self.url, "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                      "publish_channel, event_payload) VALUES ('E2', 'ORDER', '1', 'PAID', 'shop', 'MQ', '{}')")
        ahead = "SELECT ROUND(TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), create_time) / 60) FROM biz_outbox_event"
        self.assertEqual(sql(self.url, ahead), [(8,), (8,)])

    def test_an_applications_outbox_that_replaces_waybills_does_not_inherit_its_preset(self):
        for verb, *words in ("init",), ("relay", *RELAY):
            with self.subTest(verb):
                self.new_store()
                self.ask("init")
                self.create_applications_outbox()
                sql(self.url, OLD_EVENT)
                self.assertIn("removed the preset production", self.ask(verb, *words).stderr)
                self.assertEqual(self.stored_rules().keys() - {"time_zone"}, set())
                self.assertEqual(sql(self.url, "SELECT event_no FROM biz_outbox_event"), [("old",)])


for number, url in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnNewStore, OnMysql), {"server": url})

if __name__ == "__main__":
    unittest.main()
