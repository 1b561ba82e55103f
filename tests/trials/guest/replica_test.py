"""replica_test.py postgres|mariadb|mysql9: Waybill writes nothing to a replica, with an account that may do all."""

import json
import re
import subprocess
import sys
import unittest
import urllib.error
import urllib.request
from contextlib import ExitStack

from tests.support.testkit import (LOG_OPTIONS, PATIENCE, WAYBILL, Events, Server, changed, eventually, new_folder, run,
                                   sql, unique_name, waybill)
from tests.support.testkit.prometheus import OPENER

EVENT = json.dumps({"event_no": "N", "aggregate_type": "A", "aggregate_id": "1", "event_type": "T",
                    "event_payload": {}})
REFUSAL = re.compile("read-only|hot standby")
# E0 to E4 were delivered long ago, E5 is dead, and E6 and E7 wait. Each of these would write on a primary.
WRITING = ["init", "init --preset device", "rules purge-after=1d", "put", "relay --to stdout: --drain",
           "relay --to stdout: --drain --write-once --create-tables", "work --exec true --drain",
           "subscriptions add new --to stdout:", "subscriptions pause crm", "subscriptions remove crm",
           "replay crm --all", "retry --all", "cancel E6", "send --again E0", "pause --all --to stdout:",
           "resume subscription:held", "try subscription:crm", "archive --older-than 1d", "purge --older-than 1d",
           "rollup", "restore {backup} --force", "consume --forget orders", "bench --quick --only cycle-100"]
READING = ["list", "show E6", "stats", "stats --daily", "who", "check", "doctor", "doctor --strict", "rules",
           "init --dry-run", "subscriptions list", "reconcile --consumer crm --send-again --grace 0s",
           "backup {backup}.2", "setup --to stdout: --out {backup}.toml"]
WITHOUT_A_STORE = {"keygen", "subscribe", "urls", "manual"}


def state_of(server):
    """Any write changes this, and so does one that is rolled back if it has used up an id."""
    with server.session() as ask:
        if kind == "postgres":
            # A standby can't read an unlogged table, such as waybill_lock.
            tables = ask("SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' "
                         "AND relpersistence = 'p' ORDER BY 1")
            return [ask(f"SELECT t::text FROM {table} AS t ORDER BY 1") for table, in tables]
        return (server.transactions(), ask("SHOW DATABASES"),
                [ask(f"SHOW CREATE TABLE {table}") + ask(f"CHECKSUM TABLE {table}") for table, in ask("SHOW TABLES")])


class Replica(unittest.TestCase):
    def setUp(self):
        stack = self.enterContext(ExitStack())
        self.folder = new_folder(stack)
        self.primary = Server.of(stack, kind, *LOG_OPTIONS[kind]).start()
        self.replica = Server.of(stack, kind, *LOG_OPTIONS[kind], *([] if kind == "postgres" else ["--server-id=2"]))
        if kind != "postgres":
            self.replica.start().sql("SET GLOBAL read_only = ON")
        self.replica.follow(self.primary)
        # Without this option, libpq would not even connect to a standby.
        self.url = (changed(self.replica.url, target_session_attrs="any") if kind == "postgres"
                    else self.replica.socket_url)
        self.running = stack.enter_context(ExitStack())
        url = self.primary.url
        waybill("init", url)
        Events(aggregates=100).put(url, range(8))
        sql(url, "UPDATE biz_outbox_event SET publish_status = 2, create_time = '2020-01-01', "
                 "update_time = '2020-01-01' WHERE event_no < 'E5'")
        sql(url, "UPDATE biz_outbox_event SET publish_status = 3, retry_count = max_retry_count WHERE event_no = 'E5'")
        sql(url, """INSERT INTO waybill_note (name, value) VALUES ('sources', '{"orders": {}}')""")

    def catch_up(self, number):
        Events(aggregates=100).put(self.primary.url, [number])
        eventually(lambda: sql(self.replica.url, f"SELECT 1 FROM biz_outbox_event WHERE event_no = 'E{number}'"),
                   "replication", despite=self.replica.errors)

    def start(self, verb, *words):
        """Returns a function that reads all that the process has written. The process ends with `running`."""
        log = self.folder / f"{unique_name()}.log"
        with log.open("w") as file:
            process = subprocess.Popen([WAYBILL, verb, "--store", self.url, *words], stdout=file, stderr=file)
        self.running.callback(self.running.enter_context(process).kill)
        return log.read_text

    def serve(self):
        """Returns a function that posts to the API and gives the status, once maintenance has made its first pass."""
        said = self.start("serve", "--listen", "0", "--upkeep-every", "100ms")
        address = eventually(lambda: re.search(r"listening on (\S+)", said()), said)[1]
        eventually(lambda: re.search("maintenance: .*read-only", said()), said)

        def post(path, body):
            request = urllib.request.Request(f"{address}/api/v1/{path}", body.encode(),
                                             {"Content-Type": "application/json"})
            try:
                with OPENER.open(request, timeout=PATIENCE) as response:
                    return response.status
            except urllib.error.HTTPError as error:
                with error:
                    return error.code

        return post

    def assert_unchanged_by(self, reading, writing, backup=None):
        before = state_of(self.replica)
        for line in reading + writing:
            verb, *words = line.format(backup=backup).split()
            with self.subTest(line):
                if verb in ("relay", "work"):  # They wait for a primary.
                    said = self.start(verb, *words)
                    eventually(lambda said=said: REFUSAL.search(said()), said)
                    self.assertNotIn('"specversion"', said())
                    self.running.close()
                else:
                    done = waybill(verb, self.url, *words, stdin=EVENT, status=None)
                    if line in writing:
                        self.assertRegex(done.stderr, REFUSAL)
                        self.assertNotEqual(done.returncode, 0)
                self.assertEqual(state_of(self.replica), before)

    def test_no_command_writes_to_a_replica(self):
        verbs = set(re.findall(r"^  (\w+)  ", run(WAYBILL, "--help").stdout, re.MULTILINE))
        self.assertEqual({line.split()[0] for line in WRITING + READING} | WITHOUT_A_STORE | {"serve"}, verbs)
        backup = self.folder / "backup"
        for words in ("add crm --to stdout:", "add held --to stdout:", "pause held"):
            waybill("subscriptions", self.primary.url, *words.split())
        waybill("backup", self.primary.url, backup)
        self.catch_up(8)
        before = state_of(self.replica)
        self.assert_unchanged_by(READING, WRITING, backup)
        post = self.serve()
        self.assertEqual([post("events", EVENT), post("cancel", '{"event_no": ["E6"]}')], [503, 503])
        self.assertEqual(state_of(self.replica), before)
        self.catch_up(9)

    def test_no_command_writes_to_an_existing_table_on_a_replica(self):
        sql(self.primary.url, "CREATE TABLE outbox (id varchar(36) PRIMARY KEY, aggregatetype varchar(255) NOT NULL, "
                              "aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload text)")
        mapping = {"table": "outbox", "layout": "debezium"}
        waybill("init", changed(self.primary.url, **mapping))
        sql(self.primary.url, "INSERT INTO outbox VALUES ('E6', 'ORDER', '1', 'PAID', '{}')")
        self.catch_up(8)
        self.url = changed(self.url, **mapping)
        self.assert_unchanged_by(["list", "show E6", "stats", "check", "doctor"],
                                 ["init", "relay --to stdout: --drain", "cancel E6", "purge --older-than 1d"])

    def test_writes_start_when_a_replica_is_promoted_and_stop_when_it_is_demoted(self):
        self.catch_up(8)
        post = self.serve()
        said = self.start("relay", "--to", "stdout:")
        eventually(lambda: REFUSAL.search(said()), said)
        self.replica.promote()
        if kind != "postgres":
            self.replica.sql("SET GLOBAL read_only = OFF")
        eventually(lambda: post("events", EVENT) < 300, "the API to take an event")
        finished = "SELECT COUNT(*), MIN(event_no) FROM biz_outbox_event WHERE publish_status = 2"
        eventually(lambda: sql(self.replica.url, finished) == [(4, "E6")], "delivery and a purge")
        if kind == "postgres":
            return  # A server becomes a standby only by a restart.
        self.replica.sql("SET GLOBAL read_only = ON")
        self.assertEqual(post("events", EVENT.replace('"N"', '"M"')), 503)
        logged = len(said())
        sql(self.replica.url, Events(aggregates=100).insert([20], "mysql"))
        eventually(lambda: REFUSAL.search(said()[logged:]), said)
        waiting = "SELECT event_no FROM biz_outbox_event WHERE publish_status = 0 OR event_no = 'M'"
        self.assertEqual(sql(self.replica.url, waiting), [("E20",)])


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    unittest.main()
