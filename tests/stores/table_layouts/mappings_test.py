"""mappings_test.py sqlite|mariadb|mysql9|postgres [Case.test_...]: added columns, renamed ones, layouts and routes."""

import sys
import unittest

from tests.stores.table_layouts.application import InDatabase, shared_server
from tests.support.testkit import Receiver

LOCAL_MESSAGES = """CREATE TABLE {} (id INTEGER PRIMARY KEY, business_id VARCHAR(64) NOT NULL,
    message_type VARCHAR(64) NOT NULL, payload TEXT NOT NULL, status VARCHAR(16) NOT NULL DEFAULT 'PENDING',
    retry_count INT DEFAULT 0, create_time TIMESTAMP NULL, update_time TIMESTAMP NULL)"""
CONTENT = {"biz_outbox_event": {"aggregate_type": "O", "aggregate_id": "1", "publish_channel": "MQ"},
           "biz_message_event": {"biz_type": "O", "biz_id": "1"}}


class Archives(InDatabase):
    def deliver(self, table, number, **added):
        row = {"event_no": number, "event_type": "T", "event_source": "shop", "event_payload": "{}"}
        row |= CONTENT[table] | added
        self.sql(f"INSERT INTO {table} ({', '.join(row)}) VALUES ({', '.join(map(repr, row.values()))})")
        self.assertEqual(len(self.drain(query=f"table={table}")), 1)

    def archive(self, table, **how):
        return self.waybill("archive", "--older-than", "0s", query=f"table={table}", **how)

    def test_archive_refuses_to_lose_added_columns_until_init_adds_them_to_the_archive(self):
        self.waybill("init")
        for table in CONTENT:
            self.sql(f"ALTER TABLE {table} ADD tenant VARCHAR(8)")
            self.sql(f"ALTER TABLE {table} ADD cents INTEGER")
            self.deliver(table, "without")
            self.archive(table)
            self.deliver(table, "with", tenant="acme", cents=7)
            self.assertIn(f"column tenant of {table} would be lost", self.archive(table, status=1).stderr)
            self.assertEqual(self.column(f"SELECT tenant FROM {table}"), ["acme"])
            self.assertIn(f"create column tenant of {table}_archive", self.waybill("init", "--dry-run").stdout)
            self.waybill("init")
            self.archive(table)
            self.assertEqual(self.sql(f"SELECT event_no, tenant, cents FROM {table}_archive ORDER BY id"),
                             [("without", None, None), ("with", "acme", 7)])

    def test_archiving_a_row_whose_id_is_already_in_the_archive_keeps_the_values_of_user_added_columns(self):
        table = "biz_outbox_event"
        self.waybill("init")
        self.sql(f"ALTER TABLE {table} ADD tenant VARCHAR(8)")
        self.waybill("init")
        for number in "ab":
            self.deliver(table, number, id=5, tenant=number)
            self.archive(table)
        self.assertEqual(self.column(f"SELECT tenant FROM {table}_archive ORDER BY id"), ["a", "b"])

    def test_a_generated_column_is_not_needed_in_the_archive(self):
        self.waybill("init")
        kept = "STORED" if self.kind == "postgres" else "VIRTUAL"
        self.sql(f"ALTER TABLE biz_outbox_event ADD twice INTEGER GENERATED ALWAYS AS (2 * event_version) {kept}")
        self.deliver("biz_outbox_event", "a")
        self.archive("biz_outbox_event")
        self.assertEqual(self.column("SELECT event_no FROM biz_outbox_event_archive"), ["a"])


class Renames(InDatabase):
    """The table has no status, and its pending event is left in the copies alone."""

    def setUp(self):
        super().setUp()
        self.sql("CREATE TABLE sent (id INTEGER PRIMARY KEY, body TEXT, hint TEXT)")
        self.map(event_payload="body", remark="hint")
        self.sql("""INSERT INTO sent VALUES (1, '{"cents":1}', 'old')""")
        self.sql("DELETE FROM sent")

    def map(self, status=0, **columns):
        self.configure('name = "sent"\n' + "\n".join(f'columns.{field} = "{name}"' for field, name in columns.items()))
        return self.waybill("init", status=status).stderr

    def alter(self, *changes, table="sent"):
        self.sql.each(*(f"ALTER TABLE {table} {change}" for change in changes))

    def assert_delivers(self, **fields):
        (event,) = self.drain()
        self.assertEqual({name: event[name] for name in ("event_payload", *fields)},
                         {"event_payload": {"cents": 1}, **fields})

    def test_pending_events_keep_their_values_when_one_column_is_renamed_and_another_added(self):
        self.alter("RENAME COLUMN body TO payload", "ADD trace TEXT")
        self.map(event_payload="payload", remark="hint", trace_id="trace")
        self.assert_delivers(remark="old", trace_id=None)

    def test_dropping_one_column_and_adding_another_is_not_treated_as_a_rename(self):
        self.map(event_payload="body")
        self.alter("DROP COLUMN hint", "ADD subject TEXT")
        self.map(event_payload="body", topic="subject")
        self.assert_delivers(topic=None)

    def test_pending_events_keep_their_payload_when_it_is_mapped_to_a_newly_added_column(self):
        self.alter("ADD payload TEXT")
        self.map(event_payload="payload", remark="hint")
        self.assert_delivers(remark="old")

    def test_pending_events_keep_their_values_when_several_columns_and_the_key_are_renamed(self):
        self.alter("RENAME COLUMN id TO zid", "RENAME COLUMN body TO y", "RENAME COLUMN hint TO x", "ADD trace TEXT")
        self.map(event_payload="y", remark="x", trace_id="trace")
        self.assert_delivers(remark="old", event_no="sent:1")

    def test_renaming_a_column_to_another_mapped_columns_old_name_is_refused_with_advice(self):
        changes = ("RENAME COLUMN hint TO note", "RENAME COLUMN body TO hint")
        self.alter(*changes)
        self.assertIn("another mapped column had", self.map(status=1, event_payload="hint", remark="note"))
        self.alter(*changes, table="waybill_delivery_copy")
        self.sql("DELETE FROM waybill_note WHERE name = 'fields of waybill_delivery_copy'")
        self.map(event_payload="hint", remark="note")
        self.assert_delivers(remark="old")

    def test_an_ambiguous_rename_is_refused_with_advice_when_the_old_mapping_is_unknown(self):
        self.sql("DELETE FROM waybill_note WHERE name = 'fields of waybill_delivery_copy'")
        self.alter("RENAME COLUMN body TO payload", "ADD trace TEXT")
        columns = {"event_payload": "payload", "remark": "hint", "trace_id": "trace"}
        self.assertIn("can't tell", self.map(status=1, **columns))
        self.alter("RENAME COLUMN body TO payload", table="waybill_delivery_copy")
        self.map(**columns)
        self.assert_delivers(remark="old")


class Layouts(InDatabase):
    def make_messages(self, table):
        self.sql(LOCAL_MESSAGES.format(table))
        self.sql(f"INSERT INTO {table} (id, business_id, message_type, payload) VALUES (1, '7', 'PAID', '{{}}')")

    def test_a_built_in_layout_can_be_applied_to_a_table_of_any_name_by_url_or_configuration_file(self):
        self.make_messages("by_url")
        self.make_messages("by_file")
        query = "layout=outbox&table=by_url"
        self.waybill("init", query=query)
        self.assertEqual([event["event_no"] for event in self.drain(query=query)], ["by_url:1"])
        self.configure('layout = "outbox"\nname = "by_file"\ndelivery_table = "other"\nconstants.topic = "shop"')
        self.waybill("init")
        self.assertEqual([(event["event_no"], event["topic"]) for event in self.drain()], [("by_file:1", "shop")])
        self.assertEqual(self.column("SELECT status FROM by_url UNION ALL SELECT status FROM by_file"), ["SENT"] * 2)
        self.config = []
        self.assertIn("is not one of", self.waybill("init", query="layout=outbx&table=by_url", status=2).stderr)

    def test_a_domain_event_table_is_ordered_and_purged_by_its_create_time(self):
        self.sql("""CREATE TABLE domain_event_outbox (event_id VARCHAR(36) PRIMARY KEY, aggregate_type VARCHAR(9),
            aggregate_id VARCHAR(9), event_name VARCHAR(9), payload TEXT, status SMALLINT,
            create_time TIMESTAMP NULL)""")
        if self.kind in ("mariadb", "mysql9"):
            self.sql("SET time_zone = '+00:00'")
        for day, number in enumerate("cab", 1):
            self.sql(f"INSERT INTO domain_event_outbox VALUES ('{number}', 'O', '1', 'T', '{{}}', 0, '2020-01-0{day}')")
        query = "table=domain_event_outbox&time_zone=UTC"
        self.waybill("init", query=query)
        events = self.drain("--order", "aggregate", query=query)
        self.assertEqual([(event["event_no"], event["create_time"][:13]) for event in events],
                         [("c", "2020-01-01T00"), ("a", "2020-01-02T00"), ("b", "2020-01-03T00")])
        self.waybill("purge", "--older-than", "1d", query=query)
        self.assertEqual(self.value("SELECT COUNT(*) FROM domain_event_outbox"), 0)

    def test_the_first_of_several_json_paths_that_has_a_value_is_used(self):
        self.make_messages("outbox")
        for key, payload in enumerate(('{"a":"1","b":"2"}', '{"a":null,"b":"2"}', '{"b":"3"}'), 2):
            self.sql("INSERT INTO outbox (id, business_id, message_type, payload) "
                     f"VALUES ({key}, '7', 'T', '{payload}')")
        self.configure('layout = "outbox"\npaths.routing_key = "$.a or $.b"')
        self.waybill("init")
        self.assertEqual([event["routing_key"] for event in self.drain()], [None, "1", "2", "3"])

    def test_a_destination_with_a_placeholder_that_no_row_can_fill_is_refused(self):
        self.make_messages("outbox")
        receiver, query = self.enterContext(Receiver()), "table=outbox"
        host = f"127.0.0.1:{receiver.port}"

        def assert_refused(verb, *words):
            self.assertIn("can deliver no row", self.waybill(verb, *words, query=query, status=2).stderr)

        assert_refused("relay", "--to", f"nats://{host}/{{topic}}", "--create-tables", "--check")
        self.waybill("init", query=query)
        for to in (f"nats://{host}/shop.{{topic}}", f"amqp://{host}/", f"{receiver.url}/{{routing_key}}",
                   f"MQ:*={receiver.url}/{{topic}}"):
            assert_refused("relay", "--to", to, "--check")
            assert_refused("relay", "--to", to, "--drain")
        assert_refused("subscriptions", "add", "all", "--to", f"{receiver.url}/{{topic}}")
        self.assertEqual(self.sql("SELECT status, retry_count FROM outbox"), [("PENDING", 0)])
        # No row takes the first two routes, and a query may have an empty value.
        self.waybill("relay", "--to", f"order.*={receiver.url}/{{topic}}", "--to", f"HTTP:*={receiver.url}/{{topic}}",
                     "--to", f"{receiver.url}/{{event_type}}?query=t={{topic}}", "--drain", query=query)
        self.assertEqual([request.path for request in receiver.requests], ["/PAID?t="])


class TablesOfTheSameName(InDatabase):
    def indexes(self, table):
        return self.column({
            "sqlite": f"SELECT name FROM sqlite_master WHERE type = 'index' AND tbl_name = '{table}'",
            "postgres": f"SELECT indexname FROM pg_indexes WHERE tablename = '{table}'",
        }.get(self.kind, f"SELECT index_name FROM information_schema.statistics WHERE table_name = '{table}' "
                         "AND table_schema = DATABASE()"))

    def test_init_adds_no_index_to_a_job_table_that_the_application_created(self):
        time = "DATETIME" if self.kind != "postgres" else "timestamp"
        self.sql(f"""CREATE TABLE biz_message_event (id INTEGER PRIMARY KEY, event_no VARCHAR(64),
            event_type VARCHAR(64), biz_type TEXT, biz_id TEXT, event_source TEXT, event_payload TEXT, event_status INT,
            retry_count INT, max_retry_count INT, next_retry_time {time}, last_handle_time {time}, success_time {time},
            fail_reason TEXT, trace_id TEXT, remark TEXT, version INT, deleted INT, create_time {time},
            update_time {time})""")
        self.sql("INSERT INTO biz_message_event VALUES (1, 'a', 'T', 'O', '1', 'shop', '{}', 0, 0, 3, NULL, NULL, "
                 "NULL, NULL, NULL, NULL, 0, 0, '2020-01-01 00:00:00', '2020-01-01 00:00:00')")
        before, query = self.indexes("biz_message_event"), "table=biz_message_event"
        for _ in range(2):
            self.waybill("init", "--indexes", "full")
        self.assertEqual([event["event_no"] for event in self.drain(query=query)], ["a"])
        self.assertNotIn("indexes", self.complaints(query))
        if self.server:
            self.waybill("rollup", query=query)
        self.assertEqual(self.indexes("biz_message_event"), before)

    def test_init_refuses_a_foreign_table_named_biz_outbox_event_and_changes_nothing(self):
        self.sql("CREATE TABLE biz_outbox_event (id BIGINT PRIMARY KEY, event_no VARCHAR(64))")
        before = self.indexes("biz_outbox_event")
        self.assertIn("not made by waybill", self.waybill("init", status=1).stderr)
        self.assertEqual(self.indexes("biz_outbox_event"), before)
        self.assertRaises(self.sql.errors, self.sql, "SELECT 1 FROM waybill_note")

    def test_on_mysql_a_foreign_table_named_biz_outbox_event_is_delivered_with_a_mapping(self):
        if self.kind not in ("mariadb", "mysql9"):
            self.skipTest("only there can Waybill do without a biz_outbox_event of its own")
        self.sql("CREATE TABLE biz_outbox_event (id BIGINT PRIMARY KEY, body TEXT, done INT, KEY idx_done (done))")
        self.sql("INSERT INTO biz_outbox_event VALUES (1, '{}', 0)")
        before = self.sql("SHOW CREATE TABLE biz_outbox_event")
        self.configure('name = "biz_outbox_event"\ncolumns = { event_payload = "body", publish_status = "done" }\n'
                       "status = { pending = 0, succeeded = 1 }")
        self.waybill("init")
        self.assertEqual([(event["event_no"], event["event_type"]) for event in self.drain()],
                         [("biz_outbox_event:1", "biz_outbox_event")])
        self.assertEqual(self.column("SELECT done FROM biz_outbox_event"), [1])
        self.waybill("show", "biz_outbox_event:1")
        self.waybill("check")
        self.assertEqual(self.complaints(), {})
        self.assertEqual(self.sql("SHOW CREATE TABLE biz_outbox_event"), before)

    def test_on_postgres_a_foreign_biz_outbox_event_is_delivered_via_a_separate_schema_or_after_conversion(self):
        if self.kind != "postgres":
            self.skipTest("only PostgreSQL has schemas")
        self.waybill("init", query="schema=model")
        self.sql("CREATE TABLE biz_outbox_event (LIKE model.biz_outbox_event INCLUDING DEFAULTS, PRIMARY KEY (id))")
        insert = ("INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_source, "
                  "publish_channel, event_payload) VALUES ({0}, 'e{0}', 'O', '1', 'T', 'shop', 'MQ', '{{}}')")
        self.sql(insert.format(1))
        query = "schema=waybill&layout=biz_outbox_event&table=public.biz_outbox_event"
        self.waybill("init", query=query)
        self.assertEqual([event["event_no"] for event in self.drain(query=query)], ["e1"])
        self.assertEqual(self.column("SELECT indexname FROM pg_indexes WHERE schemaname = 'public'"),
                         ["biz_outbox_event_pkey"])
        self.waybill("init", query="schema=public", status=1)
        self.waybill("init", query="schema=public&convert=true")
        self.sql(insert.format(2))
        self.assertEqual([event["event_no"] for event in self.drain(query="schema=public")], ["e2"])


if __name__ == "__main__":
    InDatabase.kind = sys.argv.pop(1)
    InDatabase.server = None if InDatabase.kind == "sqlite" else shared_server(InDatabase.kind)
    unittest.main()
