"""What a role sees: row-level security, search paths, and the function that producers call."""

import unittest

import psycopg2

from tests.stores.postgres_operation.case import Case, new_role, shared_database
from tests.support.testkit import changed, eventually, sql, waybill

APPEND = "SELECT {}waybill_append('{}', 'ORDER', '1', 'PAID', '{{}}')"
DRAIN = ("--to", "stdout:", "--drain")
# The function of an older release names its table without the schema.
OUTDATE = "DO $$ BEGIN EXECUTE replace(pg_get_functiondef('waybill_append'::regproc), 'public.biz_', 'biz_'); END $$"


class WithRoles(Case):
    def setUp(self):
        super().setUp()
        self.role, self.other = new_role(self.stack), new_role(self.stack)
        self.url = shared_database(self.stack)
        self.as_role = changed(self.url, user=self.role)

    def grant(self, schema="public"):
        sql(self.url, f"GRANT USAGE ON SCHEMA {schema} TO {self.role}; "
                      f"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA {schema} TO {self.role}")


class RowSecurity(WithRoles):
    def setUp(self):
        super().setUp()
        waybill("init", self.url)
        self.events.put(self.url, range(3))
        self.grant()
        self.file = self.folder / "backup.sql"

    def assert_refused(self, table, url, *commands):
        for verb, *words in commands:
            done = waybill(verb, url, *words, status=None)
            self.assertNotEqual(done.returncode, 0, verb)
            self.assertRegex(done.stdout + done.stderr, f"row-level security may hide rows of {table} from {self.role}")

    def test_commands_fail_when_row_level_security_may_hide_rows(self):
        for table in ("biz_outbox_event", "biz_outbox_event_archive", "waybill_note", "waybill_schema"):
            sql(self.url, f"ALTER TABLE {table} ENABLE ROW LEVEL SECURITY")
            self.assert_refused(table, self.as_role, ["relay", *DRAIN], ["check"], ["doctor"], ["stats"], ["list"],
                                ["backup", self.file])
            sql(self.url, f"ALTER TABLE {table} DISABLE ROW LEVEL SECURITY")
        self.assertFalse(self.file.exists())

    def test_only_a_row_level_security_policy_that_admits_all_rows_is_accepted(self):
        sql(self.url, "ALTER TABLE biz_outbox_event ENABLE ROW LEVEL SECURITY; "
                      "CREATE POLICY tenant ON biz_outbox_event USING (event_no <> 'E1'); "
                      f"CREATE POLICY theirs ON biz_outbox_event TO {self.other} USING (true)")
        self.assert_refused("biz_outbox_event", self.as_role, ["check"])
        self.events.put(self.as_role, range(3, 5))  # A producer need not see everything.
        sql(self.url, "CREATE POLICY reads ON biz_outbox_event FOR SELECT USING (true)")
        self.assertEqual(self.stats(self.as_role)["by_status"]["pending"], 5)
        self.assert_refused("biz_outbox_event", self.as_role, ["relay", *DRAIN])
        sql(self.url, f"GRANT {self.other} TO {self.role}")
        self.assertEqual(len(waybill("relay", self.as_role, *DRAIN).stdout.splitlines()), 5)
        sql(self.url, "CREATE POLICY narrows ON biz_outbox_event AS RESTRICTIVE USING (id > 1)")
        self.assert_refused("biz_outbox_event", self.as_role, ["stats"])

    def test_a_running_relay_notices_when_row_level_security_is_enabled(self):
        self.relays.start(self.as_role)
        self.expect(range(3))
        sql(self.url, "ALTER TABLE biz_outbox_event ENABLE ROW LEVEL SECURITY")
        eventually(lambda: "row-level security may hide" in self.relays.logged(), "the relay's error")

    def test_row_level_security_on_an_existing_table_is_refused_too(self):
        sql(self.url, "CREATE TABLE outboxevent (id uuid PRIMARY KEY, aggregatetype text, aggregateid text, type text, "
                      f"payload jsonb); ALTER TABLE outboxevent OWNER TO {self.role}; "
                      f"GRANT CREATE ON SCHEMA public TO {self.role}; "
                      "ALTER TABLE outboxevent ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY")
        url = changed(self.as_role, table="debezium")
        self.assert_refused("outboxevent", url, ["init"])
        waybill("init", changed(self.url, table="debezium"))
        self.grant()
        waybill("relay", url, *DRAIN)  # It reads the trigger's copies.
        self.assert_refused("outboxevent", url, ["backup", self.file])
        sql(self.url, "ALTER TABLE biz_message_event ENABLE ROW LEVEL SECURITY")
        self.assert_refused("biz_message_event", changed(url.partition("?")[0], table="biz_message_event"), ["check"])

    def test_a_backup_names_the_sequences_that_it_may_not_read(self):
        said = waybill("backup", self.as_role, self.file, status=1).stderr
        sql(self.url, said[said.index("GRANT"):])
        waybill("backup", self.as_role, self.file)


class Names(WithRoles):
    def count(self, table):
        return sql(self.url, f"SELECT count(*) FROM {table}")[0][0]

    def test_waybill_append_writes_to_its_own_schema_whatever_the_callers_search_path(self):
        sql(self.url, f"CREATE SCHEMA AUTHORIZATION {self.other}")
        waybill("init", changed(self.url, user=self.other))
        waybill("init", self.url)
        for schema in (self.other, "public"):
            self.grant(schema)
        shadow = "CREATE TEMPORARY TABLE biz_outbox_event (id int); "
        self.assertEqual(sql(self.as_role, shadow + APPEND.format(self.other + ".", "E1")), [("inserted",)])
        self.assertEqual((self.count(self.other + ".biz_outbox_event"), self.count("biz_outbox_event")), (1, 0))

    def test_the_applications_triggers_run_with_their_usual_search_path(self):
        store = changed(self.url, schema="outbox")
        waybill("init", store)
        sql(self.url, "CREATE TABLE audit (status int); CREATE FUNCTION audited() RETURNS trigger LANGUAGE plpgsql AS "
                      "'BEGIN INSERT INTO audit VALUES (NEW.publish_status); RETURN NEW; END'; CREATE TRIGGER audited "
                      "AFTER INSERT OR UPDATE ON outbox.biz_outbox_event FOR EACH ROW EXECUTE FUNCTION audited()")
        sql(self.url, APPEND.format("outbox.", "E1"))
        waybill("relay", store, *DRAIN, "--create-tables")
        self.assertEqual(sql(self.url, "SELECT status FROM audit ORDER BY 1"), [(0,), (1,), (2,)])

    def test_a_store_never_uses_another_stores_tables_from_the_search_path(self):
        store, file = changed(self.url, schema="outbox"), self.folder / "backup.sql"
        waybill("init", self.url)
        self.events.put(self.url, range(3))
        self.assertIn("has no waybill tables", waybill("relay", store, *DRAIN, status=1).stderr)
        waybill("init", store)
        waybill("backup", store, file)
        sql(self.url, "DROP TABLE outbox.biz_outbox_event")
        self.assertEqual(waybill("relay", store, *DRAIN, status=1).stdout, "")
        waybill("restore", store, "--force", file, status=1)
        self.assertEqual(self.stats(self.url)["by_status"]["pending"], 3)

    def test_init_creates_missing_tables_in_the_stores_schema_and_not_in_the_roles(self):
        waybill("init", self.url)
        sql(self.url, "CREATE SCHEMA AUTHORIZATION CURRENT_USER; DROP TABLE waybill_attempt")
        waybill("init", self.url)
        self.assertEqual(self.count("public.waybill_attempt"), 0)

    def test_waybill_append_raises_on_a_foreign_unique_index_instead_of_looping(self):
        waybill("init", self.url)
        sql(self.url, APPEND.format("", "E1") + "; ALTER TABLE biz_outbox_event ALTER id RESTART")
        self.assertEqual(sql(self.url, APPEND.format("", "E2")), [("inserted",)])
        sql(self.url, "DELETE FROM biz_outbox_event WHERE id = 2")
        sql(self.url, "CREATE UNIQUE INDEX ON biz_outbox_event (aggregate_id)")
        with self.assertRaisesRegex(psycopg2.errors.UniqueViolation, "A unique index"):
            sql(self.url, "SET statement_timeout = '5min'; " + APPEND.format("", "E3"))

    def test_init_replaces_an_outdated_waybill_append_while_it_is_in_use(self):
        waybill("init", self.url)
        self.grant()
        sql(self.url, f"{OUTDATE}; ALTER FUNCTION waybill_append SECURITY DEFINER SET search_path = public, pg_temp")
        caller = self.session(self.url)
        caller("BEGIN; " + APPEND.format("", "E1"))
        self.assertIn("waybill_append is of an older", waybill("doctor", self.url, status=None).stdout)
        self.assertIn("run `waybill init` as", waybill("init", self.as_role).stderr)
        self.assertEqual(waybill("init", self.url, "--dry-run").stdout, "would replace function waybill_append\n")
        self.assertIn("replaced function waybill_append", waybill("init", self.url).stderr)
        self.assertEqual(waybill("init", self.url, "--dry-run").stdout, "")
        self.assertEqual(caller(APPEND.format("", "E1")), [("duplicate",)])
        self.assertEqual(sql(self.url, "SELECT prosecdef, 'search_path=public, pg_temp' = ANY (proconfig) FROM pg_proc "
                                       "WHERE proname = 'waybill_append'"), [(True, True)])


if __name__ == "__main__":
    unittest.main()
