"""Waybill on clusters of real servers: short trials, the races that a trial meets only by chance, and `doctor`."""

import contextlib
import json
import os
import signal
import unittest
from concurrent.futures import ThreadPoolExecutor

from tests.trials.cluster.clusters import Galera, Replicated, is_installed, store_of, wait_until
from tests.trials.cluster.trial import EVENTS, Trial, parse, start_relays
from tests.support.testkit import LOG_OPTIONS, WAYBILL, Events, changed, new_folder, run, steps_of, unique_name, waybill

SEED = os.environ.get("WAYBILL_TEST_SEED")
STANDING = "SELECT publish_status, retry_count, COUNT(*) FROM biz_outbox_event GROUP BY 1, 2 ORDER BY 1, 2"


def findings(node):
    lines = waybill("doctor", store_of(node), "--json", status=None).stdout.splitlines()
    return {finding["name"]: finding for finding in map(json.loads, lines)}


@contextlib.contextmanager
def setting(node, name, value):
    before = node.sql(f"SELECT @@global.{name}")[0][0]
    node.sql(f"SET GLOBAL {name} = {value}")
    try:
        yield
    finally:
        node.sql(f"SET GLOBAL {name} = {before}")


class OnCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(contextlib.ExitStack())
        cls.folder = new_folder(stack)
        cls.cluster = cls.kind(stack, cls.folder)
        waybill("init", store_of(cls.cluster.for_writer[0]))

    def assert_finding(self, node, name, level, words):
        finding = findings(node)[name]
        self.assertEqual(finding["level"], level, finding)
        self.assertIn(words, f"{finding['detail']} {finding['advice']}")

    def follow(self, node, name):
        node.sql(*steps_of(findings(node)[name]["advice"]))
        self.assertEqual(findings(node)[name]["level"], "ok")

    def trial(self, arguments):
        trial = Trial(self.cluster, self.folder, parse([*arguments.split(), *(["--seed", SEED] if SEED else [])]))
        self.assertEqual(trial.run(), [])
        return trial


class GaleraTrial(OnCluster):
    kind = Galera

    def test_a_kill_a_partition_and_a_rolling_restart_lose_nothing(self):
        trial = self.trial("galera --events 7000 --kills 1 --partitions 1 --lease 6 --relay-flags=--batch=20")
        self.assertEqual(sorted(strike.kind for strike in trial.strikes), ["kill", "partition", *["restart"] * 3])


class GaleraNodes(OnCluster):
    kind = Galera

    def setUp(self):
        self.here, self.there, _ = self.cluster.nodes
        self.here.sql("DELETE FROM biz_outbox_event")
        self.cluster.ask("SELECT 1 FROM biz_outbox_event")

    def test_an_event_does_not_overtake_one_that_another_node_has_committed(self):
        # Without a key the other nodes search the table for each row, which holds up all that follows for a while.
        self.there.sql("CREATE TABLE slow (n INT)", "INSERT INTO slow SELECT seq FROM seq_1_to_3000")
        self.cluster.ask("SELECT 1 FROM slow LIMIT 1")
        self.there.sql("DELETE FROM slow ORDER BY n DESC")
        events, here = Events(aggregates=1, payload=EVENTS.payload), store_of(self.here)
        events.put(store_of(self.there), range(50))
        events.put(here, [50])
        lines = waybill("relay", here, "--to", "stdout:?format=payload", "--drain").stdout
        self.assertEqual([json.loads(line)["n"] for line in lines.splitlines()], list(range(51)))

    def test_relays_that_conflict_deliver_once_in_order_and_count_no_attempt(self):
        before, events = self.cluster.conflicts(), 0
        with contextlib.ExitStack() as stack:
            # Write-once relays divide the events among themselves, and so hardly ever conflict.
            relays = start_relays(stack, self.folder / "conflicts", self.cluster.nodes, "--batch=10",
                                  "--write-once=false")
            while self.cluster.conflicts() < before + 30 and events < 20_000:
                EVENTS.put(store_of(self.here), range(events, events + 500), "--batch=500")
                events += 500
                wait_until("the deliveries", lambda events=events: relays.delivered() >= events)
            self.assertEqual(relays.stop(), [0] * 3)
        self.assertGreaterEqual(self.cluster.conflicts(), before + 30)
        self.assertEqual(relays.judge.verdict(range(events), most_repeated=0), [])
        self.assertEqual(self.cluster.ask(STANDING), [[(2, 0, events)]] * 3)

    def test_a_relay_whose_claims_keep_conflicting_still_acknowledges_its_deliveries_and_logs_no_error(self):
        EVENTS.put(store_of(self.here), range(2))
        self.here.sql("CREATE TABLE losses (n INT) ENGINE=MEMORY",  # which no rollback empties
                      "CREATE TRIGGER loses BEFORE UPDATE ON biz_outbox_event FOR EACH ROW IF NEW.event_no = 'E1' THEN "
                      "INSERT INTO losses VALUES (1); SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF")
        with contextlib.ExitStack() as stack:
            stack.callback(self.here.sql, "DROP TRIGGER IF EXISTS loses")
            relays = start_relays(stack, self.folder / "losses", [self.here], "--batch=1")
            wait_until("more losses than one call bears", lambda: len(self.here.sql("SELECT n FROM losses")) > 20)
            self.assertEqual(self.here.sql(STANDING), [(0, 0, 1), (2, 0, 1)])
            self.here.sql("DROP TRIGGER loses")
            wait_until("the second event", lambda: self.here.sql(STANDING) == [(2, 0, 2)])
            self.assertEqual((relays.delivered(), relays.judge.repeated), (2, 0))
        self.assertNotIn(" error ", relays.logged())

    def init_everywhere(self, *statements, **options):
        """Runs the first `init` of a new database twice on each node, all at once. Returns a URL of the store."""
        name = unique_name()
        self.here.sql(f"CREATE DATABASE {name}", f"USE {name}", *statements)
        self.cluster.ask("SELECT 1 FROM biz_outbox_event")
        urls = [changed(node.socket_url, database=name, **options) for node in self.cluster.nodes] * 2
        with ThreadPoolExecutor(len(urls)) as pool:
            list(pool.map(lambda url: waybill("init", url), urls))
        self.assertEqual(waybill("init", urls[0], "--dry-run").stdout, "")
        return urls[0]

    def test_first_runs_of_init_on_all_nodes_at_once_succeed(self):
        for options in ({}, {"time_zone": "Europe/Berlin"}):
            url = self.init_everywhere(**options)
            EVENTS.put(url, range(3))
            self.assertEqual(waybill("relay", url, "--to", "stdout:", "--drain").stdout.count("\n"), 3)

    def test_first_runs_of_init_at_once_copy_each_existing_row_once(self):
        url = self.init_everywhere(
            "CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, "
            "payload TEXT)", "INSERT INTO outboxevent SELECT seq, 'ORDER', seq, 'PAID', '{}' FROM seq_1_to_500",
            table="debezium")
        self.assertEqual(waybill("relay", url, "--to", "stdout:", "--drain").stdout.count("\n"), 500)

    def test_init_takes_over_the_lease_left_by_a_killed_init(self):
        self.here.sql("REPLACE INTO waybill_note (name, value) VALUES ('init lease', '17')")
        waybill("init", store_of(self.there))
        self.assertEqual(self.there.sql("SELECT value FROM waybill_note WHERE name = 'init lease'"), [("",)])

    def test_doctor_reports_the_galera_state_and_advises_on_unsafe_wsrep_settings(self):
        node = self.here
        self.assert_finding(node, "cluster", "ok", "of size 3; this node is Synced")
        self.assert_finding(node, "cluster-conflicts", "ok", "rolled back for other nodes")
        self.assert_finding(node, "cluster-order", "warning", "SET GLOBAL wsrep_sync_wait = 7")
        with setting(node, "wsrep_sync_wait", 0):
            self.follow(node, "cluster-order")
            self.assertEqual(waybill("doctor", store_of(node), status=None).returncode, 0)
        with setting(node, "wsrep_auto_increment_control", 0):
            self.assert_finding(node, "cluster-ids", "warning", "wsrep_auto_increment_control = ON")
            self.follow(node, "cluster-ids")
        with setting(node, "wsrep_desync", 1):
            self.assert_finding(node, "cluster", "warning", "wsrep_desync")
        node.sql("SET GLOBAL wsrep_provider_options = 'pc.ignore_sb=true'")
        self.addCleanup(node.sql, "SET GLOBAL wsrep_provider_options = 'pc.ignore_sb=false'")
        self.assert_finding(node, "cluster", "warning", "pc.ignore_sb=false")
        self.follow(node, "cluster")

    def test_a_node_that_is_cut_off_from_the_majority_is_reported_by_doctor_and_refuses_put(self):
        with self.cluster.cut_off(self.there):
            self.assert_finding(self.there, "open", "error", "cut off from the majority")
            EVENTS.put(store_of(self.there), [1], status=1)
            wait_until("the others to go on", lambda: self.here.status("wsrep_cluster_size") == "2")
            self.assert_finding(self.here, "cluster", "warning", "bring the third node back")
        self.assertEqual(self.cluster.ask("SELECT id FROM biz_outbox_event"), [[]] * 3)


class GaleraWithBinlog(Galera):
    def options(self, node):
        return [*super().options(node), *LOG_OPTIONS["mariadb"], "--log-slave-updates"]


class GaleraSource(OnCluster):
    kind = GaleraWithBinlog

    def test_a_log_source_retries_saving_its_position_after_a_galera_conflict(self):
        node = self.cluster.nodes[0]
        source = changed(node.socket_url, table="biz_outbox_event")

        def drain(status=0):
            return waybill("relay", "memory:", "--from", source, "--to", "stdout:", "--drain", status=status)

        def lose(statement, condition):
            node.sql(f"CREATE OR REPLACE TRIGGER loses BEFORE {statement} ON waybill_log_position FOR EACH ROW BEGIN "
                     f"SET @tries = COALESCE(@tries, 0) + 1; IF {condition} THEN "
                     "SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213; END IF; END")

        drain()
        EVENTS.put(store_of(node), range(2))
        lose("INSERT", "TRUE")
        self.assertIn("[1213]", drain(status=1).stderr)
        lose("INSERT", "@tries MOD 3 != 0")
        self.assertEqual([drain().stdout.count("\n") for _ in range(2)], [2, 0])
        lose("DELETE", "@tries < 3")
        run(WAYBILL, "consume", source, "--remove")
        self.assertEqual(node.sql("SELECT slot FROM waybill_log_position"), [])


class Promotion(OnCluster):
    """In the order of their names: the trial leaves one server."""

    kind = Replicated

    @classmethod
    def setUpClass(cls):
        if not is_installed("mysql9"):
            print("TEST SKIPPED: needs tools/mysql-server install mysql9")
            raise unittest.SkipTest
        super().setUpClass()

    def test_doctor_reports_the_replication_role_and_unsafe_settings_of_primary_and_replica(self):
        primary, replica = self.cluster.primary, self.cluster.replica
        self.assert_finding(primary, "replication", "ok", "for a replica; connected: 1")
        wait_until("the tables", lambda: "replication" in findings(replica))
        self.assert_finding(replica, "replication", "ok", "a replica of 127.0.0.1, read-only")
        replica.sql("SET GLOBAL super_read_only = OFF")
        self.assert_finding(replica, "replication", "ok", "SET GLOBAL super_read_only = ON")
        replica.sql("SET GLOBAL read_only = OFF")
        self.assert_finding(replica, "replication", "warning", "takes writes")
        self.follow(replica, "replication")
        with setting(primary, "rpl_semi_sync_source_wait_point", "AFTER_COMMIT"):
            self.assert_finding(primary, "replication", "warning", "wait_point = AFTER_SYNC")
            self.follow(primary, "replication")
        with setting(primary, "rpl_semi_sync_source_enabled", 0):
            self.assert_finding(primary, "replication", "ok", "promoting a replica can lose the newest events")
        replica.sql("STOP REPLICA")
        with setting(primary, "rpl_semi_sync_source_timeout", 1):
            primary.sql("CREATE TABLE unconfirmed (id INT PRIMARY KEY)")
            self.assert_finding(primary, "replication", "warning", "stopped waiting")
        replica.sql("START REPLICA")
        wait_until("commits to wait again", lambda: primary.status("Rpl_semi_sync_source_status") == "ON")

    def test_switchover_and_failover_lose_nothing(self):
        self.trial("mysql9 --events 8000 --switchovers 1 --lease 6 --relay-flags=--batch=20")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    unittest.main()
