"""Roles with the least rights, and roles whose settings an administrator has chosen for other programs."""

import unittest

from tests.stores.postgres_operation.case import SHORT_LEASE, Case, new_role, shared_database
from tests.support.testkit import changed, sql, waybill

PRODUCER = """GRANT USAGE ON SCHEMA outbox TO {role};
GRANT INSERT, SELECT (event_no) ON outbox.biz_outbox_event TO {role}"""
APPEND = """GRANT USAGE ON SCHEMA outbox TO {role};
GRANT SELECT ON outbox.biz_outbox_event_archive TO {role};
GRANT SELECT, INSERT, UPDATE ON outbox.waybill_lock TO {role};
GRANT SELECT, INSERT ON outbox.biz_outbox_event TO {role}"""
PUT = """GRANT USAGE ON SCHEMA outbox TO {role};
GRANT SELECT ON outbox.waybill_schema, outbox.waybill_note, outbox.biz_outbox_event_archive TO {role};
GRANT SELECT, INSERT ON outbox.biz_outbox_event TO {role}"""
RELAY = """GRANT USAGE ON SCHEMA outbox TO {role};
GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA outbox TO {role}"""
MONITOR = """GRANT USAGE ON SCHEMA outbox TO {role};
GRANT SELECT ON ALL TABLES IN SCHEMA outbox TO {role}"""

UNUSUAL_SETTINGS = {
    "default_transaction_isolation": "serializable", "DateStyle": "German, DMY", "IntervalStyle": "sql_standard",
    "TimeZone": "America/St_Johns", "search_path": "nowhere", "client_encoding": "LATIN1", "bytea_output": "escape",
    "standard_conforming_strings": "off", "backslash_quote": "off", "array_nulls": "off", "extra_float_digits": "-15",
    "transform_null_equals": "on", "quote_all_identifiers": "on", "plan_cache_mode": "force_custom_plan",
    "enable_indexscan": "off", "jit_above_cost": "0", "row_security": "off",
}


class Rights(Case):
    def setUp(self):
        super().setUp()
        self.roles = [new_role(self.stack) for _ in range(4)]
        self.database, owner = shared_database(self.stack), self.roles.pop()
        name = self.database.split("/")[3].split("?")[0]
        sql(self.database, f"REVOKE ALL ON DATABASE {name} FROM public; GRANT CONNECT ON DATABASE {name} TO public;"
                           f"REVOKE ALL ON SCHEMA public FROM public; CREATE SCHEMA outbox AUTHORIZATION {owner}")
        self.owner = changed(self.database, user=owner, schema="outbox")
        waybill("init", self.owner)

    def url_with(self, grants):
        role = self.roles.pop()
        sql(self.database, grants.format(role=role))
        return changed(self.database, user=role)

    def store_with(self, grants):
        return changed(self.url_with(grants), schema="outbox")

    def test_producers_can_append_with_only_their_own_grants(self):
        sql(self.url_with(PRODUCER), f"SET search_path = outbox; {self.events.insert(range(10))}")
        self.assertEqual(sql(self.url_with(APPEND), "SELECT outbox.waybill_append('E', 'ORDER', '1', 'PAID', '{}')"),
                         [("inserted",)])
        self.events.put(self.store_with(PUT), range(10, 20))
        self.assertEqual(self.stats(self.owner)["by_status"]["pending"], 21)

    def test_roles_go_on_working_when_init_adds_the_table_of_locks(self):
        producer, relay, monitor = self.url_with(APPEND), self.store_with(RELAY), self.url_with(MONITOR)
        sql(self.database, "DROP TABLE outbox.waybill_lock")
        waybill("init", self.owner)
        self.assertEqual(sql(producer, "SELECT outbox.waybill_append('E', 'ORDER', '1', 'PAID', '{}')"),
                         [("inserted",)])
        self.assertIn("has what delivery needs", waybill("doctor", relay, status=None).stdout)
        self.assertEqual(sql(monitor, "SELECT has_table_privilege('outbox.waybill_lock', 'INSERT')::text"),
                         [("false",)])

    def test_a_relay_and_a_monitor_work_with_only_their_own_grants(self):
        relay = self.store_with(RELAY)
        self.tour(relay)
        monitor = self.store_with(MONITOR)
        for words in (["stats"], ["list"], ["show", "E7"], ["check"], ["subscriptions"]):
            waybill(words[0], monitor, *words[1:])
        self.assertLessEqual(waybill("doctor", monitor, status=None).returncode, 1)
        for verb in ("archive", "purge"):
            waybill(verb, relay, "--before", "2200-01-01T00:00:00Z")
        waybill("init", relay)  # as a deployment does at each start

    def test_put_without_the_insert_privilege_fails_with_an_error_that_names_the_table(self):
        refused = self.events.put(self.store_with(MONITOR), range(1), status=1)
        self.assertRegex(refused.stderr, "permission denied.*biz_outbox_event")


class Settings(Case):
    def store_with(self, settings):
        """Returns the URL for waybill, which alone gets the settings, and one for the test."""
        role, database = new_role(self.stack), shared_database(self.stack)
        sql(database, f"GRANT CREATE ON SCHEMA public TO {role}")
        url = changed(database, user=role, schema="public")
        self.set = lambda more: [sql(database, f"ALTER ROLE {role} SET {name} = %s", more[name]) for name in more]
        self.set(settings)
        waybill("init", url)
        return url, database

    def test_commands_work_with_a_roles_unusual_format_isolation_and_planner_settings(self):
        url, database = self.store_with(UNUSUAL_SETTINGS)
        self.tour(url)
        line = ('{"event_no":"É\\\\\'","aggregate_type":"订单","aggregate_id":"1","event_type":"T","event_payload":"é",'
                '"next_retry_time":"2200-01-02T03:04:05.678901Z"}')
        waybill("put", url, stdin=line)
        self.assertEqual(sql(database, "SELECT event_no, aggregate_type, event_payload::text FROM biz_outbox_event "
                                       "WHERE next_retry_time = '2200-01-02T03:04:05.678901Z'"),
                         [("É\\'", "订单", '"é"')])
        self.assertIn("2200-01-02T03:04:05.678901Z", waybill("show", url, "É\\'", "--json").stdout)

    def test_a_relay_outlasts_the_timeouts_of_its_role(self):
        """The timeouts are set when the relay runs, since a command that meets one at its start may fail."""
        url, database = self.store_with({})
        self.relays.start(url, *SHORT_LEASE)
        sql(database, self.events.insert(range(10)))
        self.expect(range(10), repetitions=True)
        self.set({"statement_timeout": "300ms", "lock_timeout": "100ms", "idle_session_timeout": "100ms",
                  "idle_in_transaction_session_timeout": "1s"})
        others = "FROM pg_stat_activity WHERE datname = current_database() AND usename <> user"
        sql(database, f"SELECT pg_terminate_backend(pid) {others}")
        sql(database, f"BEGIN; LOCK biz_outbox_event; {self.events.insert(range(10, 20))}; SELECT pg_sleep(1); COMMIT")
        self.expect(range(20), repetitions=True)
        self.relays.await_settlement(database)
        self.stop_relays()


if __name__ == "__main__":
    unittest.main()
