"""Processes that create the same thing on a server at the same moment."""

import unittest
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from tests.integration.log.case import KIND, MEMORY, Case, only_on
from tests.support.testkit import PATIENCE

GATE = """
CREATE FUNCTION gate() RETURNS event_trigger LANGUAGE plpgsql SET lock_timeout = 0
    AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); END';
CREATE EVENT TRIGGER gate ON ddl_command_end EXECUTE FUNCTION gate();
SELECT pg_advisory_lock(1)"""
WAITING = "SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
IN_STATE = "SELECT id FROM information_schema.processlist WHERE db = DATABASE() AND info LIKE %s AND state = %s"
FOR_TABLE, FOR_SERVER = "Waiting for table metadata lock", "Waiting for global read lock"


class Creation(Case):
    def race(self, *commands: Sequence[str]) -> list[int]:
        """Returns the exit statuses. On PostgreSQL, the first command's first DDL stays uncommitted until all the
        others wait for it, so each of them has found the thing missing. MySQL has no such trigger."""
        if KIND == "postgres":
            self.sql(GATE)
        processes = []
        for words in commands:
            processes.append(self.start(*words))
            self.wait(lambda: KIND != "postgres" or len(self.sql(WAITING)) == len(processes), "a wait for a lock")
        if KIND == "postgres":
            self.sql("SELECT pg_advisory_unlock(1)")
        return [process.wait(PATIENCE) for process in processes]

    def race_for_table(self, table: str, *commands: Sequence[str], rivals: Sequence[str] = ()) -> list[int]:
        """Returns the exit statuses. MySQL lets the commands' CREATE TABLE and the statements in `rivals` go on at the
        same moment, since all wait behind a DROP of that table. The DROP locks its names in alphabetical order. It
        must not get to `table` while a command still looks for it, so a pending FLUSH holds the writes until then."""
        def waiting(count: int, state: str, statement: str) -> list[tuple[int]]:
            self.wait(lambda: len(self.sql(IN_STATE, statement, state)) == count, f"{count} of {statement}: {state}")
            return self.sql(IN_STATE, statement, state)

        with (ThreadPoolExecutor(2 + len(rivals)) as pool, self.server.session(self.database) as first,
              self.server.session(self.database) as last):
            for session, name in ((first, "a"), (last, "z")):
                session(f"CREATE TABLE {name} (n integer)")
                session(f"LOCK TABLES {name} WRITE")
            pool.submit(self.session(), f"DROP TABLE IF EXISTS a, {table}, z")
            waiting(1, FOR_TABLE, "DROP%")
            pool.submit(self.session(), "FLUSH TABLES WITH READ LOCK")
            [(flush,)] = waiting(1, FOR_SERVER, "FLUSH%")
            processes = [self.start(*words) for words in commands]
            waiting(len(commands), FOR_SERVER, "CREATE%")
            first("UNLOCK TABLES")
            self.wait(lambda: self.sql("SELECT 1 FROM performance_schema.metadata_locks WHERE object_name = 'z' "
                                       "AND lock_status = 'PENDING'"), "the DROP to reach its last table")
            self.sql(f"KILL QUERY {flush}")
            results = [pool.submit(self.session(), statement) for statement in rivals]
            waiting(len(commands) + len(rivals), FOR_TABLE, "CREATE%")
        for result in results:
            result.result()
        return [process.wait(PATIENCE) for process in processes]

    def source(self, slot: str, **options: str) -> list[str]:
        return ["relay", "--from", self.url(slot=slot, timeout="120s", **options), "--store", MEMORY,
                "--to", "stdout:", "--drain"]

    def store(self, table: str | None = None, **options: str) -> list[str]:
        return ["--store", self.url(table=table, timeout="120s", **options)]

    def test_sources_that_create_the_position_table_concurrently_all_succeed(self) -> None:
        self.assertEqual(self.race(*map(self.source, "abc")), [0, 0, 0], self.log())
        self.assertEqual(self.sql("SELECT slot FROM waybill_log_position ORDER BY slot"), [("a",), ("b",), ("c",)])

    @only_on("mysql9")
    def test_sources_that_deadlock_while_creating_the_position_table_all_succeed(self) -> None:
        self.assertEqual(self.race_for_table("waybill_log_position", *map(self.source, "abc")), [0, 0, 0], self.log())
        self.assertEqual(self.sql("SELECT slot FROM waybill_log_position ORDER BY slot"), [("a",), ("b",), ("c",)])

    @only_on("mysql9")
    def test_init_outlasts_a_deadlock_with_applications_that_run_its_script(self) -> None:
        init = ["init", *self.store()]
        create = self.waybill(*init, "--print-sql").stdout.split(";\n")[0]
        self.assertEqual(self.race_for_table("waybill_schema", init, rivals=[create] * 8), [0], self.log())
        self.assertEqual(self.sql("SELECT * FROM biz_outbox_event"), [])

    @only_on("postgres")
    def test_when_sources_race_to_create_one_publication_the_first_becomes_its_owner(self) -> None:
        self.drain()
        self.sql("CREATE TABLE other (LIKE outboxevent INCLUDING ALL)")
        statuses = self.race(self.source("a", publication="shared"), self.source("b", publication="shared"),
                             self.source("c", publication="shared", table="other", layout="debezium"))
        self.assertEqual(statuses, [0, 0, 1], self.log())
        self.assertRegex(self.log(), "publication shared lacks the inserts of .*other")
        self.assertEqual(self.sql("SELECT obj_description(oid) FROM pg_publication WHERE pubname = 'shared'"),
                         [("Waybill follows this publication with the slot a",)])
        self.insert([1])
        self.assertEqual([self.drained(MEMORY, slot=slot, publication="shared") for slot in "ab"], [[1], [1]])

    def test_concurrent_inits_for_an_existing_table_all_succeed(self) -> None:
        self.insert([1])
        store = self.store("debezium")
        self.assertEqual(self.race(*[["init", *store]] * 3), [0, 0, 0], self.log())
        self.assertEqual(self.waybill("relay", *store, "--to", "stdout:", "--drain").stdout.count("\n"), 1)

    @only_on("postgres")
    def test_concurrent_inits_of_a_new_schema_all_succeed(self) -> None:
        self.assertEqual(self.race(*[["init", *self.store(schema="apart")]] * 3), [0, 0, 0], self.log())
        self.assertEqual(self.sql("SELECT * FROM apart.biz_outbox_event"), [])

    def test_concurrent_subscription_adds_and_init_create_the_missing_tables_without_errors(self) -> None:
        init = ["init", *self.store()]
        self.waybill(*init)
        self.sql("DROP TABLE waybill_subscription, waybill_subscription_mark, waybill_subscription_queue, "
                 "waybill_subscription_held")
        adds = [["subscriptions", "add", name, "--to", "stdout:", *self.store()] for name in "ab"]
        self.assertEqual(self.race(*adds, init), [0, 0, 0], self.log())
        self.assertEqual(self.sql("SELECT name FROM waybill_subscription WHERE name IN ('a', 'b') ORDER BY name"),
                         [("a",), ("b",)])


if __name__ == "__main__":
    unittest.main()
