"""What `waybill setup` finds in each kind of database. The argument names the class to run."""

import contextlib
import json
import unittest
from urllib.parse import urlsplit

from tests.stores.other_outboxes import products
from tests.command.setup.newcomer import (DEBEZIUM, EVENT, LOCAL_MESSAGES, LOG_OPTIONS, Newcomer, Server, changed, sql,
                                          unique_name)

PAYLOAD = {"cents": 5}
APPLICATIONS_OUTBOX = """CREATE TABLE biz_outbox_event (
    id BIGINT UNSIGNED PRIMARY KEY, event_no VARCHAR(64) NOT NULL UNIQUE,
    aggregate_type VARCHAR(64) NOT NULL, aggregate_id VARCHAR(64) NOT NULL, event_type VARCHAR(64) NOT NULL,
    event_version INT NOT NULL, event_source VARCHAR(64) NOT NULL, publish_channel VARCHAR(32) NOT NULL,
    topic VARCHAR(128), routing_key VARCHAR(128), event_payload JSON NOT NULL, event_headers JSON,
    publish_status TINYINT NOT NULL, retry_count INT NOT NULL, max_retry_count INT NOT NULL, next_retry_time DATETIME,
    published_time DATETIME, locked_by VARCHAR(128), lock_until DATETIME, last_publish_time DATETIME,
    fail_reason VARCHAR(1000), trace_id VARCHAR(128), remark VARCHAR(500), version INT NOT NULL,
    deleted TINYINT NOT NULL, create_time DATETIME NOT NULL, update_time DATETIME NOT NULL)"""
LOCAL_ROW = """(id, business_id, message_type, payload) VALUES (1, '17', 'PAID', '{"cents":5}')"""
DEBEZIUM_ROW = """VALUES ('a1', 'Order', '17', 'Paid', '{"cents":5}')"""


class AnyDatabase(Newcomer):
    url = None
    tables = None  # The query lists the names of the database's tables.

    def create(self, table, columns, row):
        sql(self.url, f"CREATE TABLE {table} {columns}")
        sql(self.url, f"INSERT INTO {table} {row}")

    def test_setup_changes_nothing_in_an_empty_database_and_chooses_waybills_own_table(self):
        answer = self.set_up(self.url)
        self.assertEqual(sql(self.url, self.tables), [])
        self.assertEqual((answer["table"], answer["method"]), ("biz_outbox_event", "poll"))
        warned = {name for name, one in answer["findings"].items() if one["level"] != "ok"}
        self.assertEqual(warned - {"writes"}, set())  # The tests' servers do not wait for their disk.
        self.follow(answer["next"][0])
        self.waybill("put", "-c", "waybill.toml", stdin=EVENT)
        self.assertEqual(self.delivered(answer), [PAYLOAD])
        again = self.set_up(self.url, "stdout:", "--force")
        self.assertEqual(again["findings"]["table"]["detail"], "biz_outbox_event is there")

    def test_a_preset_in_the_url_is_written_as_a_key_of_the_configuration_file(self):
        answer = self.set_up(self.url + "?preset=Production")
        self.assertEqual((self.settings()["preset"], "preset" in self.settings()["store"]), ("production", False))
        self.assertIn("deleted after 7d", answer["findings"]["retention"]["detail"])
        self.follow(answer["next"][0])
        again = self.set_up(self.url, "stdout:", "--force")["findings"]
        self.assertEqual(again["preset"]["detail"], "production, which the store has already")

    def make_older_store(self):
        """It has no rules, and an event that finished years ago."""
        store = ("--store", self.url)
        self.waybill("init", *store)
        self.waybill("rules", *store, "preset=")
        self.waybill("put", *store, stdin=json.dumps(json.loads(EVENT) | {"create_time": "2020-01-01T00:00:00Z"}))
        sql(self.url, "UPDATE biz_outbox_event SET publish_status = 2, update_time = create_time")

    def assert_setup_keeps_the_history(self):
        """On SQLite, a route to MQTT would make a new store a device's."""
        answer = self.set_up(self.url, f"mqtt://127.0.0.1:{self.closed_port()}/orders")
        self.assertEqual((answer["preset"], self.settings().get("preset"), answer["findings"].get("retention")),
                         ("", None, None))
        self.follow(answer["next"][0])
        self.assertRegex(self.waybill("rules", "-c", "waybill.toml").stdout, r"\npurge-after +never +not set")
        self.waybill("relay", "--store", self.url, "--to", "stdout:", "--drain")
        self.assertEqual(sql(self.url, "SELECT event_no FROM biz_outbox_event"), [("E1",)])

    def test_the_file_for_an_older_store_without_rules_deletes_nothing(self):
        self.make_older_store()
        self.assert_setup_keeps_the_history()

    def test_a_table_with_a_status_is_found_and_polled(self):
        self.create("outbox", LOCAL_MESSAGES, LOCAL_ROW)
        answer = self.set_up(self.url)
        self.assertEqual(sql(self.url, self.tables), [("outbox",)])
        self.assertEqual((answer["table"], answer["method"]), ("outbox", "poll"))
        self.assertEqual(self.delivered(answer), [PAYLOAD])
        self.assertEqual(sql(self.url, "SELECT status FROM outbox"), [("SENT",)])
        self.assertEqual(self.set_up(self.url, "stdout:", "--force")["table"], "outbox")

    def test_a_known_layout_is_found_under_another_name(self):
        self.create("order_outbox", LOCAL_MESSAGES, LOCAL_ROW)
        self.assertEqual(self.delivered(self.set_up(self.url)), [PAYLOAD])

    def test_the_layout_option_lets_setup_use_a_table_of_any_name(self):
        self.create("letters", LOCAL_MESSAGES, LOCAL_ROW)
        answer = self.set_up(self.url + "?layout=outbox&table=letters")
        self.assertNotIn("retention", answer["findings"])
        self.assertEqual(self.delivered(answer), [PAYLOAD])

    def test_the_user_chooses_among_several_tables(self):
        self.create("outbox", LOCAL_MESSAGES, LOCAL_ROW)
        self.create("outboxevent", DEBEZIUM, DEBEZIUM_ROW)
        said = self.refusal("setup", "--store", self.url, "--to", "stdout:")
        self.assertIn("outboxevent (table=debezium), outbox (table=outbox)", said)
        self.assertEqual(self.set_up(self.url + "?table=outbox")["table"], "outbox")

    def test_setup_refuses_an_outbox_table_of_unknown_layout_until_a_mapping_describes_it(self):
        self.create("my_outbox", "(id BIGINT PRIMARY KEY, body TEXT, state VARCHAR(9))",
                    """VALUES (1, '{"cents":5}', 'NEW')""")
        self.assertIn("'my_outbox' (id, body, state) has no layout",
                      self.refusal("setup", "--store", self.url, "--to", "stdout:"))
        (self.folder / "mine.toml").write_text("""[table]
            name = "my_outbox"
            filter = "t.state <> 'it''s \\"odd\\"'"
            columns = { event_payload = "body", publish_status = "state", header.State = "state" }
            status = { pending = ["NEW", "AGAIN"], succeeded = "DONE" }""")
        answer = self.set_up(self.url, "stdout:?format=payload", "-c", "mine.toml")
        self.assertEqual(self.settings()["table"]["filter"], self.settings("mine.toml")["table"]["filter"])
        self.assertEqual(self.delivered(answer), [PAYLOAD])

    def test_setup_picks_a_broker_topic_placeholder_that_the_table_can_fill(self):
        broker = f"rocketmq://127.0.0.1:{self.closed_port()}"
        self.set_up(self.url, broker)
        self.assertEqual(self.settings()["route"][0]["to"], broker + "/{topic}")
        self.create("outbox", LOCAL_MESSAGES, LOCAL_ROW)
        self.set_up(self.url, broker, "--force")
        self.assertEqual(self.settings()["route"][0]["to"], broker + "/{event_type}")
        self.assertIn("write {event_type}",
                      self.refusal("setup", "--store", self.url, "--to", broker + "/{topic}", "--force"))


class Sqlite(AnyDatabase):
    tables = "SELECT name FROM sqlite_master WHERE type = 'table'"

    def setUp(self):
        super().setUp()
        self.url = f"sqlite:{self.folder}/shop.db"

    def test_setup_leaves_the_trigger_for_a_table_without_a_status_column_to_init(self):
        self.create("outbox", DEBEZIUM, DEBEZIUM_ROW)
        before = (self.folder / "shop.db").read_bytes()
        answer = self.set_up(self.url)
        self.assertEqual((self.folder / "shop.db").read_bytes(), before)
        self.assertIn("`init` adds a trigger", answer["reason"])
        self.assertEqual(self.delivered(answer), [PAYLOAD])

    def test_setup_keeps_an_existing_stores_preset_unless_another_is_given(self):
        self.waybill("init", "--store", self.url, "--preset", "device")
        self.assertEqual(self.set_up(self.url)["preset"], "device")
        self.assertEqual(self.set_up(self.url, "stdout:", "--force", "--preset", "production")["preset"], "production")

    def undo_last_migration(self):
        sql(self.url, "DELETE FROM waybill_schema WHERE version = (SELECT MAX(version) FROM waybill_schema)")
        sql(self.url, "DROP TABLE waybill_attempt")

    def test_the_file_for_an_older_store_of_an_earlier_format_deletes_nothing(self):
        self.make_older_store()
        self.undo_last_migration()
        self.assert_setup_keeps_the_history()

    def test_setup_reports_the_preset_of_an_older_store_of_an_earlier_format(self):
        self.waybill("init", "--store", self.url, "--preset", "device")
        self.undo_last_migration()
        self.assertEqual(self.set_up(self.url)["preset"], "device")

    def test_a_file_that_is_no_database_is_refused(self):
        (self.folder / "shop.db").write_text("These are my notes. " * 100)
        self.assertIn("shop.db", self.refusal("setup", "--store", self.url, "--to", "stdout:", status=1))
        self.assertEqual(self.files(), ["shop.db"])


class AnyServer(AnyDatabase):
    kind = None
    new_user = None  # The statement makes the account {name} with the password {password}.

    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.server = Server.of(stack, cls.kind, *LOG_OPTIONS[cls.kind])
        cls.server.launcher = ["env", "TZ=Europe/Berlin"]
        cls.server.start()

    def setUp(self):
        super().setUp()
        self.name = unique_name()
        self.server.sql(f"CREATE DATABASE {self.name}")
        self.url = changed(self.server.url, database=self.name)

    def reader(self, table):
        """Returns the URL of a new account that may only read the table."""
        sql(self.url, self.new_user.format(name=self.name, password="p@ss/w"))
        sql(self.url, f"GRANT SELECT ON {table} TO {self.name}")
        return changed(self.url, user=f"{self.name}:p%40ss%2Fw")

    def test_a_table_without_a_status_column_is_set_up_for_change_data_capture(self):
        self.create("outboxevent", DEBEZIUM, DEBEZIUM_ROW)
        answer = self.set_up(self.url + "?max_payload=2MiB")
        self.assertEqual(answer["method"], "log")
        self.assertEqual(self.settings()["store"], f"sqlite:{self.folder}/waybill-events.db")
        self.assertEqual(sql(self.url, self.tables), [("outboxevent",)])
        self.assertEqual(self.delivered(answer), [PAYLOAD])

    def test_each_table_of_debezium_modulith_cap_and_masstransit_is_detected_with_its_layout(self):
        for form in (products.Quarkus, products.Modulith2, products.Cap, products.MassTransit):
            with self.subTest(form.product):
                self.setUp()
                for statement in form.postgres if self.kind == "postgres" else form.mysql:
                    sql(self.url, statement)
                self.assertIn(f"with the layout {form.product}", self.set_up(self.url)["findings"]["table"]["detail"])

    def test_setup_keeps_polling_for_a_table_that_is_already_polled(self):
        self.create("outboxevent", DEBEZIUM, DEBEZIUM_ROW)
        self.waybill("init", "--store", self.url + "?table=debezium")
        answer = self.set_up(self.url)
        self.assertEqual((answer["method"], self.delivered(answer)), ("poll", [PAYLOAD]))

    def test_a_user_without_replication_rights_gets_polling_and_advice_on_the_grants(self):
        self.create("outboxevent", DEBEZIUM, DEBEZIUM_ROW)
        answer = self.set_up(self.reader("outboxevent"))
        self.assertEqual(answer["method"], "poll")
        self.assertIn("REPLICATION", answer["findings"]["method"]["advice"])
        self.assertIn("TRIGGER", answer["findings"]["rights"]["advice"])

    def test_the_grants_that_setup_suggests_are_enough_to_deliver(self):
        self.create("outbox", LOCAL_MESSAGES, LOCAL_ROW)
        url = self.reader("outbox")
        rights = self.set_up(url)["findings"]["rights"]
        self.assertEqual(rights["level"], "warning")
        for grant in rights["advice"].split("; "):
            sql(self.url, grant)
        answer = self.set_up(url, "stdout:?format=payload", "--force")
        self.assertEqual(answer["findings"]["rights"]["level"], "ok")
        self.assertNotIn("p%40ss", (self.folder / "waybill.toml").read_text())
        self.assertEqual(self.delivered(answer), [PAYLOAD])

    def test_a_jdbc_url_is_accepted_and_its_password_is_moved_to_a_variable(self):
        parts = urlsplit(self.url)
        answer = self.set_up(f"jdbc:{parts.scheme}://{self.server.host}/{self.name}?user={parts.username}"
                             f"&password={parts.password}&characterEncoding=utf8")
        self.assertEqual(answer["variables"], ["WAYBILL_DATABASE_PASSWORD"])
        self.assertEqual(self.delivered(answer), [])

    def test_a_server_that_is_down_or_refuses_the_login_gives_one_error_line_and_setup_writes_no_file(self):
        for url in (changed(self.url, hosts=[f"127.0.0.1:{self.closed_port()}"]), changed(self.url, database="nowhere"),
                    changed(self.url, user="waybill:hunter2")):
            said = self.refusal("setup", "--store", url, "--to", "stdout:", status=1)
            self.assertEqual((len(said.splitlines()), "hunter2" in said, self.files()), (1, False, []), said)


class Mariadb(AnyServer):
    kind = "mariadb"
    tables = "SHOW TABLES"
    new_user = "CREATE USER {name} IDENTIFIED BY '{password}'"

    def put_server_in(self, zone):
        self.server.sql(f"SET GLOBAL time_zone = '{zone}'")
        self.addCleanup(self.server.sql, "SET GLOBAL time_zone = '+00:00'")

    def test_a_new_store_on_a_server_that_is_not_in_utc_needs_a_time_zone_in_its_url(self):
        self.put_server_in("+08:00")
        refused = self.waybill("setup", "--store", self.url, "--to", "stdout:", status=1)
        self.assertEqual(("time_zone=+08:00" in refused.stdout, self.files()), (True, []))
        self.set_up(self.url + "?time_zone=UTC")
        self.assertTrue(self.settings()["store"].endswith("?time_zone=UTC"))

    def test_daylight_saving_time_on_the_server_is_refused_and_a_named_jdbc_time_zone_is_used(self):
        self.put_server_in("SYSTEM")
        refused = self.waybill("setup", "--store", self.url, "--to", "stdout:", status=1)
        self.assertEqual(("has daylight saving time" in refused.stdout, self.files()), (True, []))
        self.set_up(f"jdbc:{self.url}?serverTimezone=Europe/Berlin", "stdout:", "--force")
        self.assertTrue(self.settings()["store"].endswith("?time_zone=Europe/Berlin"))

    def test_init_asks_for_the_name_of_a_zone_with_daylight_saving_time_for_an_applications_table(self):
        self.put_server_in("SYSTEM")
        sql(self.url, APPLICATIONS_OUTBOX)
        self.assertIn("time_zone=UTC", self.waybill("init", "--store", self.url, status=2).stderr)
        self.waybill("init", "--store", self.url + "?time_zone=Europe/Berlin")
        self.waybill("init", "--store", self.url)

    def test_a_jdbc_time_zone_that_differs_from_the_servers_gets_advice(self):
        findings = self.set_up(f"jdbc:{self.url}?serverTimezone=GMT%2B8")["findings"]
        self.assertIn("time_zone=", findings["driver-zone"]["advice"])
        findings = self.set_up(f"jdbc:{self.url}?serverTimezone=UTC", "stdout:", "--force")["findings"]
        self.assertNotIn("driver-zone", findings)

    def test_a_store_that_already_exists_gets_no_time_zone_option_from_setup(self):
        self.waybill("init", "--store", self.url)
        self.put_server_in("+08:00")
        self.set_up(self.url)
        self.assertNotIn("time_zone", self.settings()["store"])

    def test_a_server_with_binlog_format_statement_makes_setup_fail_and_write_no_file(self):
        self.waybill("init", "--store", self.url)
        self.server.sql("SET GLOBAL binlog_format = 'STATEMENT'")
        self.addCleanup(self.server.sql, "SET GLOBAL binlog_format = 'ROW'")
        done = self.waybill("setup", "--store", self.url, "--to", "stdout:", status=1)
        self.assertIn("binlog_format is STATEMENT", done.stdout)
        self.assertEqual(self.files(), [])


class Mysql9(Mariadb):
    kind = "mysql9"


class Postgres(AnyServer):
    kind = "postgres"
    tables = "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"
    new_user = "CREATE ROLE {name} LOGIN PASSWORD '{password}'"

    def test_setup_creates_no_replication_slot_or_publication(self):
        self.create("outboxevent", DEBEZIUM, DEBEZIUM_ROW)
        self.assertEqual(self.set_up(self.url)["method"], "log")
        self.assertEqual(sql(self.url, "SELECT pubname FROM pg_publication UNION ALL SELECT slot_name FROM "
                                       "pg_replication_slots WHERE database = current_database()"), [])

    def test_a_table_in_another_schema_is_found(self):
        sql(self.url, "CREATE SCHEMA billing")
        self.create("billing.outbox", LOCAL_MESSAGES, LOCAL_ROW)
        self.assertEqual(self.delivered(self.set_up(self.url)), [PAYLOAD])


if __name__ == "__main__":
    unittest.main()
