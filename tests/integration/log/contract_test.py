"""What holds for the log of every server: the contract of sources (tests/integration/brokers/source_contract.py)
in the terms of rows, and the rule for the position."""

import contextlib
import json
import os
import re
import signal
import sqlite3
import threading
import unittest
import urllib.request

from tests.integration.log.case import FILE, KIND, MEMORY, Case, new_server
from tests.support.testkit import run


class Source(Case):
    def stored(self, column="json_extract(event_payload, '$.n')", where="true"):
        with sqlite3.connect(self.folder / "events.db") as file:
            rows = file.execute(f"SELECT {column} FROM biz_outbox_event WHERE {where} ORDER BY id")
            return [value for (value,) in rows]

    def test_committed_inserts_come_in_commit_order_even_if_deleted(self):
        for store in FILE, MEMORY:
            self.assertEqual(self.drained(store, slot=store[:6]), [])
        early = self.session()
        early("BEGIN")
        self.insert([1], early)
        self.insert([2])
        early("COMMIT")
        for number, end in (3, "ROLLBACK"), (4, "COMMIT"):
            self.sql("BEGIN")
            self.insert([number])
            self.sql.each("UPDATE outboxevent SET type = 'Changed'", "DELETE FROM outboxevent", end)
        for store in FILE, MEMORY:
            events = self.drain(store, slot=store[:6])
            self.assertEqual([(one["event_no"], one["event_type"]) for one in events],
                             [("E00002", "Paid"), ("E00001", "Paid"), ("E00004", "Paid")])
            self.assertEqual(self.drained(store, slot=store[:6]), [])
            self.assertIn("seen before 0", self.said)

    def test_existing_skip_skips_only_the_rows_from_before_the_first_start(self):
        self.insert([1])
        self.assertEqual(self.drained(existing="skip"), [])
        self.insert([2])
        self.assertEqual(self.drained(existing="skip"), [2])

    def test_existing_rows_come_once_without_a_gap_while_others_are_written(self):
        self.insert(range(3000))
        done, written = threading.Event(), [3000]

        def write(session):
            while not done.wait(0.002):
                self.insert(written, session)
                written[0] += 1

        writer = threading.Thread(target=write, args=[self.session()])
        writer.start()
        try:
            first = self.waybill("consume", self.url(in_flight=100), "--store", FILE, "--drain")
        finally:
            done.set()
            writer.join()
        self.assertEqual(sorted(self.drained()), list(range(written[0])))
        self.assertEqual(self.stored(), list(range(written[0])))
        for said in first.stderr, self.said:
            self.assertIn("seen before 0", said)

    def test_an_interrupted_initial_table_read_resumes_in_the_next_run(self):
        self.insert(range(300))
        self.waybill("consume", self.url(in_flight=10), "--store", FILE, "--count", 10)
        self.insert([300])
        self.sql("DELETE FROM outboxevent WHERE id = 'E00300'")
        self.assertEqual(sorted(self.drained()), list(range(301)))
        self.assertIn("seen before 0", self.said)

    def test_a_source_killed_right_after_the_initial_table_read_resumes_from_the_log(self):
        self.insert([1])
        consumer = self.start("consume", self.url(), "--store", FILE)
        self.wait(lambda: self.stored() == [1])
        self.insert([2])
        self.wait(lambda: self.stored() == [1, 2])
        consumer.kill()
        consumer.wait()
        self.insert([3, 4])
        self.sql("DELETE FROM outboxevent WHERE id = 'E00003'")
        self.wait(lambda: self.waybill("consume", self.url(), "--store", FILE, "--drain", status=None).returncode == 0)
        self.assertEqual(self.stored(), [1, 2, 3, 4])

    def test_run_that_ends_within_a_transaction_is_continued_there(self):
        self.drain()
        self.insert(range(600), note="x" * 9000)
        self.waybill("consume", self.url(in_flight=10), "--store", FILE, "--count", 10)
        self.assertLess(len(self.stored()), 600)
        self.assertEqual(self.drained(), list(range(600)))
        self.assertIn("seen before 0", self.said)

    def test_source_waits_for_room_in_the_store(self):
        self.insert(range(25))
        consumer = self.start("consume", self.url(), "--store", FILE + "?max_events=10")
        for held in 10, 20:
            self.wait(lambda held=held: len(self.stored()) == held)
            self.wait_for_log("max_events")
            self.waybill("cancel", "--store", FILE, "--status", "pending")
        self.wait(lambda: len(self.stored()) == 25)
        self.stop(consumer)
        self.assertEqual(self.stored(), list(range(25)))

    def test_table_that_is_missing_is_waited_for(self):
        self.sql("DROP TABLE outboxevent")
        self.start_relay(FILE)
        self.wait_for_log("no such table")
        self.create_outbox()
        self.insert(range(3))
        self.wait_for(range(3))

    def test_a_frozen_or_killed_server_is_reported_and_delivery_resumes_when_it_is_back(self):
        self.use(new_server(self.stack).start())
        relay = self.start_relay(FILE, timeout="2s")
        self.wait_for_log("consuming")
        processes = [self.server.pid(), *map(int, run("pgrep", "-P", self.server.pid(), status=None).stdout.split())]
        for sent in signal.SIGSTOP, signal.SIGCONT:
            for process in processes:
                with contextlib.suppress(ProcessLookupError):  # The session that has read the table may just be ending.
                    os.kill(process, sent)
            self.wait_for_log(f"{self.database}_debezium: .*trying again")
        self.insert([1])
        self.wait_for([1])
        self.server.kill()
        self.wait(lambda: "_debezium" in self.waybill("check", "--store", FILE, status=None).stdout)
        self.server.start()
        self.insert([2], self.session())
        self.wait_for([2])
        self.stop(relay)
        self.assertEqual(self.arrived, [1, 2])
        self.assertNotIn("may be lost", self.log())

    def test_an_unreadable_row_is_stored_as_dead_and_can_be_reread(self):
        self.drain()
        self.insert([1], note="x" * 3000)
        self.sql("INSERT INTO outboxevent VALUES ('untyped', 'Order', '1', NULL, '{}')")
        self.insert([2])
        self.assertEqual(self.drained(FILE + "?max_payload=2000", status=3), [2])
        self.assertEqual(sorted(set(self.stored("fail_reason", "publish_status = 3")))[1:],
                         ["row untyped: the column for event_type is NULL"])
        self.waybill("consume", self.url(), "--store", FILE, "--reread", status=3)
        self.assertEqual(self.drained(), [1])

    def test_inbox_prints_each_row_once(self):
        self.insert(range(3))
        words = "consume", self.url(), "--store", FILE, "--inbox", "billing", "--drain"
        lines = self.waybill(*words).stdout.splitlines()
        self.assertEqual([json.loads(line)["data"]["n"] for line in lines], [0, 1, 2])
        self.waybill("consume", self.url(), "--store", FILE, "--remove")
        self.assertEqual(self.waybill(*words).stdout, "")

    def test_second_relay_stands_by_and_takes_over_without_a_loss(self):
        first = self.start_relay(FILE)
        self.wait_for_log("consuming")
        self.start_relay(FILE)
        self.wait_for_log("another relay follows this log")
        self.wait(lambda: "source" not in self.waybill("check", "--store", FILE, status=None).stdout)
        self.assertIn("stop it first", self.waybill("consume", self.url(), "--remove", status=1).stderr)
        self.insert([1])
        self.wait_for([1])
        self.stop(first)
        self.insert([2])
        self.wait_for([2])
        self.assertEqual(self.arrived, [1, 2])
        self.assertNotIn("may be lost", self.log())

    def test_relay_reads_the_sources_in_its_configuration_file_unless_told_not_to(self):
        (self.folder / "waybill.toml").write_text(f'[[source]]\nurl = "{self.url()}"\n')
        self.insert([1])
        self.assertEqual(self.drain(FILE, "--config", "waybill.toml", "--sources=false"), [])
        self.assertEqual(len(self.drain(FILE, "--config", "waybill.toml")), 1)
        self.assertIn("log-rights", self.waybill("doctor", "--config", "waybill.toml", status=None).stdout)

    def test_a_position_saved_for_another_server_is_refused_until_consume_adopt_is_run(self):
        self.insert([1])
        self.drain()
        if KIND == "postgres":  # The servers of the tests are copies of one cluster.
            with sqlite3.connect(self.folder / "events.db") as file:
                file.execute("UPDATE waybill_note SET value = replace(value, 'server ', 'server 1')")
            self.sql("DROP TABLE waybill_log_position")
        else:
            self.use(new_server(self.stack, "--server-id=9").start())
        self.drain(status=1)
        self.assertIn("does not fit this server", self.said)
        self.insert([2])
        self.waybill("consume", self.url(), "--store", FILE, "--adopt")
        self.assertEqual(self.drained(), [2])

    def test_a_database_of_the_same_name_on_a_server_from_the_same_image_is_not_taken_for_a_failover(self):
        self.insert([1])
        self.drain()
        first = self.url()
        self.use(new_server(self.stack).start())
        for number in range(2, 50):  # Its log grows past the position in the other one.
            self.insert([number])
        self.drain(status=1)
        self.assertIn("give it another slot=", self.said)
        self.assertEqual(self.drained(slot="second"), list(range(2, 50)))
        self.assertEqual(self.drain(FILE, "--from", first), [])
        self.assertNotIn("lost", self.said)


class StraightThrough(Case):
    def test_a_failing_event_blocks_the_log_position_and_its_aggregate_but_no_other_aggregate(self):
        self.drain(MEMORY)
        self.insert([0])
        relay = self.start_relay(MEMORY, "--retry", "1h", answer=lambda n: 500 if n == 1 else 200, buffer="64KiB")
        self.wait_for([0])
        others = [n for n in range(2, 400) if n % 3 != 1]  # They are several times what the buffer holds.
        for numbers in [1], [4], others:
            self.insert(numbers)
        self.wait_for(others)
        self.stop(relay)
        self.assertNotIn(4, self.arrived)
        self.assertEqual(self.drained(MEMORY), [1, 4, *others])

    def test_a_dead_event_is_logged_and_a_file_store_can_take_over_from_a_memory_store(self):
        self.drain(MEMORY)
        self.insert([1, 2])
        relay = self.start_relay(MEMORY, answer=lambda n: 400 if n == 1 else 200)
        self.wait_for_log("event E00001 is dead .*position in the log stays")
        relay.kill()
        relay.wait()
        self.assertEqual(self.wait(lambda: self.drain(FILE, status=None))[0]["event_no"], "E00001")

    def test_cancelling_a_dead_event_lets_the_log_position_advance(self):
        self.drain(MEMORY)
        self.insert([1, 4])
        relay = self.start_relay(MEMORY, "--cancel-dead", "*", answer=lambda n: 400 if n == 1 else 200)
        self.wait_for([4])
        self.stop(relay)
        self.assertEqual(self.drained(MEMORY), [])

    def test_an_oversized_row_keeps_the_log_position_from_advancing(self):
        self.drain(MEMORY)
        self.insert([1], note="x" * 3000)
        self.insert([2])
        self.assertEqual(self.drained(MEMORY + "?max_payload=2000", status=1), [2])
        self.assertEqual(self.drained(MEMORY), [1, 2])

    def test_the_position_of_a_quiet_table_advances_while_the_relay_runs(self):
        relay = self.start_relay(MEMORY)
        self.wait_for_log("consuming")
        kept = ("SELECT confirmed_flush_lsn FROM pg_replication_slots WHERE database = current_database()"
                if KIND == "postgres" else "SELECT position FROM waybill_log_position")
        before = self.wait(lambda: self.sql(kept), despite=self.server.errors)
        self.sql("CREATE TABLE other (n integer PRIMARY KEY)")
        self.sql("INSERT INTO other VALUES (1)")
        self.wait(lambda: self.sql(kept) != before, "a quiet table's position to move")
        self.stop(relay)

    def test_a_long_destination_outage_disconnects_the_log_reader_and_repeats_nothing(self):
        self.drain(MEMORY)
        self.insert(range(300), note="x" * 9000)
        is_up = threading.Event()
        relay = self.start_relay(MEMORY, answer=lambda _: 200 if is_up.is_set() else 503, buffer="64KiB", in_flight=5)
        self.wait_for_log("the buffer is full")
        readers = ("SELECT 1 FROM pg_replication_slots WHERE active" if KIND == "postgres" else
                   "SELECT 1 FROM information_schema.processlist WHERE command LIKE 'Binlog Dump%'")
        self.wait(lambda: not self.sql(readers), "the reader to disconnect")
        is_up.set()
        self.wait_for(range(300))
        self.stop(relay)
        self.assertEqual(sorted(self.arrived), list(range(300)))

    def test_the_initial_table_read_resumes_after_a_full_buffer_and_after_a_stop(self):
        self.insert(range(200), note="x" * 9000)
        limit = [60]
        relay = self.start_relay(MEMORY, answer=lambda n: 200 if n < limit[0] else 503, buffer="64KiB", in_flight=5)
        self.wait_for_log("the buffer is full")
        limit[0] = 120
        self.wait_for(range(118))
        self.stop(relay)
        rest = self.drained(MEMORY)
        self.assertEqual(len(self.arrived), len(set(self.arrived)))
        self.assertEqual({*self.arrived, *rest}, set(range(200)))
        self.assertLess(len(self.arrived) + len(rest), 215)

    def test_a_memory_store_in_the_configuration_file_delivers_and_shows_its_source_in_the_metrics(self):
        (self.folder / "waybill.toml").write_text(
            f'[[store]]\nname = "shop"\nurl = "memory:"\n[[store.source]]\nurl = "{self.url()}"\n')
        self.insert([1])
        self.start("relay", "--config", "waybill.toml", "--to", "stdout:", "--listen", "127.0.0.1:0")
        port = self.wait(lambda: re.search(r"on port (\d+)", self.log()))[1]

        def has_all():
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics") as page:
                text = page.read().decode()
            return all(re.search(rf"^waybill_{name}\b.* 1$", text, re.MULTILINE)
                       for name in ("source_up", "events_delivered_total"))

        self.wait(has_all)

    def test_consume_refuses_a_memory_store_and_suggests_relay_from(self):
        self.assertIn("relay --from", self.waybill("consume", self.url(), "--store", MEMORY, status=2).stderr)


if __name__ == "__main__":
    unittest.main()
