"""Behind PgBouncer in transaction mode, where each transaction may get another session of the server."""

import unittest

from tests.stores.postgres_operation.case import SHORT_LEASE, Case
from tests.support.testkit import Writer, changed, postgres_program, run, sql, waybill

# PgBouncer itself gives each client its own value of the settings that are left out.
SESSION_STATE = """
SELECT name || '=' || setting FROM pg_settings WHERE source = 'session'
  AND name NOT IN ('application_name', 'client_encoding', 'DateStyle', 'TimeZone', 'standard_conforming_strings')
UNION ALL SELECT 'prepared ' || statement FROM pg_prepared_statements
UNION ALL SELECT 'listens to ' || channel FROM pg_listening_channels() channel
UNION ALL SELECT 'holds lock ' || objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()
UNION ALL SELECT 'has table ' || relname FROM pg_class WHERE relnamespace = pg_my_temp_schema()
UNION ALL SELECT 'has zone ' || setting FROM pg_settings WHERE name = 'TimeZone' AND setting <> 'Asia/Kathmandu'"""


class Pooler(Case):
    def start(self, size):
        self.primary, self.size = self.server("primary").start("--timezone=Asia/Kathmandu"), size
        self.pooler = self.server("pooler").pool(self.primary, f"default_pool_size={size}", "server_round_robin=1")
        return self.pooler.url

    def in_each_session(self, statement):
        """Open transactions take all sessions of the pool."""
        clients = [self.session(self.pooler.url) for _ in range(self.size)]
        for client in clients:
            client("BEGIN")
        rows = [row for client in clients for row in client(statement) or []]
        for client in clients:
            client("COMMIT")
        return rows

    def test_all_commands_work_through_a_pooler_and_leave_no_session_state_behind(self):
        url = changed(self.start(3), schema="outbox")
        self.assertEqual(self.in_each_session(SESSION_STATE), [])
        sql(self.primary.url, "CREATE SCHEMA outbox")
        waybill("init", url)
        self.tour(url)
        self.assertEqual(self.in_each_session(SESSION_STATE), [])
        self.assertEqual(sql(self.primary.url, "SELECT tablename FROM pg_tables WHERE schemaname = 'public'"), [])

    def test_one_pooled_session_is_enough_whatever_settings_other_clients_left_in_it(self):
        url = self.start(1)
        waybill("init", url)
        run(postgres_program("pg_dump"), "--schema-only", url)  # It leaves an empty search_path.
        self.in_each_session("SET default_transaction_isolation = serializable; SET bytea_output = escape")
        self.tour(changed(url, schema="public"))

    def test_a_relay_outlasts_a_restart_of_the_pooler_and_of_the_server(self):
        url = self.start(2)
        waybill("init", url)
        self.relays.start(url, "--batch", "10", *SHORT_LEASE)
        writer = Writer.inserting(self.stack, url, self.events, allowed=600)
        self.relays.await_count(50)
        self.pooler.kill()
        self.pooler.pool(self.primary, "server_login_retry=0.1")
        writer.allowed = 1200
        self.relays.await_count(650)
        self.primary.stop()
        self.primary.start()
        writer.allowed = 1300
        self.expect(range(1300), repetitions=True)
        self.stop_relays()


if __name__ == "__main__":
    unittest.main()
