"""Whose position counts, how an operator sees and moves it, and what a gap in the log costs."""

import datetime
import json
import os
import re
import sqlite3
import time
import unittest

from tests.integration.log.case import FILE, KIND, MEMORY, Case
from tests.support.testkit import run

IS_POSTGRES = KIND == "postgres"
# Version 0.2 has written only these lines. With the path of its program, the test takes that instead.
OLD_LINES = "server", "at", "transaction", "rows", "generation", "existing", "altered", "column"
RELEASED = os.environ.get("WAYBILL_RELEASED_COMMAND")


class Position(Case):
    def consume(self, store, *words, status=0, **options):
        done = self.waybill("consume", self.url(**options), "--store", store, "--json", *words, status=status)
        self.said = done.stderr
        return json.loads(done.stdout or "{}")

    def configure(self, table, **options):
        (self.folder / "source.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, **options)}"\n[source.table]\n{table}')

    def follow(self, store=FILE, status=0):
        return self.drain(store, "--config", "source.toml", status=status)

    def test_a_file_that_holds_no_position_is_neither_replaced_nor_removed(self):
        (self.folder / "notes").write_text("buy milk\n")
        self.drain(MEMORY, position_file="notes", status=1)
        self.assertIn("holds something else", self.said)
        self.waybill("consume", self.url(position_file="notes"), "--store", FILE, "--remove", status=2)
        self.assertEqual((self.folder / "notes").read_text(), "buy milk\n")

    def test_a_second_store_cannot_follow_the_same_log_until_consume_adopt_is_run(self):
        other = "sqlite:other.db"
        self.waybill("init", "--store", other)
        self.insert([1])
        self.assertEqual(self.drained(), [1])
        self.insert([2])
        for store in other, MEMORY:
            self.assertEqual(self.drained(store, status=1), [])
            self.assertRegex(self.said, "feeds another store, .*events.db.*--adopt")
        self.assertIn("other.db", self.consume(other, "--adopt")["store"])
        self.assertNotIn("may be lost", self.said)
        self.assertEqual(self.drained(other), [2])
        self.drain(status=1)
        self.consume(MEMORY, "--adopt")
        self.insert([3])
        self.assertEqual(self.drained(MEMORY), [3])
        self.insert([4])
        self.assertEqual(self.drained(), [4])
        self.assertNotIn("may be lost", self.said)

    def test_the_slot_can_still_be_used_after_the_table_is_renamed(self):
        self.insert([1])
        self.drain()
        self.insert([2])
        self.sql.each("DELETE FROM outboxevent WHERE id = 'E00002'", "ALTER TABLE outboxevent RENAME TO sales",
                      "INSERT INTO sales VALUES ('E00003', 'Order', '1', 'Paid', '{}')")
        self.configure('layout = "debezium"\nname = "sales"')
        self.follow(status=1)
        self.configure('layout = "debezium"\nname = "sales"', slot=re.search(r"with slot=(\w+)", self.said)[1])
        self.assertEqual([event["event_no"] for event in self.follow()], ["E00002", "E00003"])

    def test_a_running_relay_stops_at_a_table_rename_without_skipping_rows(self):
        relay = self.start_relay(FILE, slot="one")
        self.wait_for_log("consuming")
        self.sql.each("ALTER TABLE outboxevent RENAME TO sales", "INSERT INTO sales VALUES ('E1', 'O', '1', 'P', '{}')",
                      "DELETE FROM sales")
        self.wait_for_log("no such table|no longer in its publication")
        self.stop(relay)
        self.configure('layout = "debezium"\nname = "sales"', slot="one")
        self.assertEqual([event["event_no"] for event in self.follow()], ["E1"])

    def drain_as_released(self, store, slot):
        if RELEASED:
            return run(RELEASED, "relay", "--from", self.url(slot=slot), "--store", store, "--to", "stdout:", "--drain",
                       cwd=self.folder)
        self.drain(store, slot=slot)

        def old_lines(text):
            return "".join(line + "\n" for line in text.splitlines() if line.split(" ")[0] in OLD_LINES)
        with sqlite3.connect(self.folder / "events.db") as file:
            for name, value in file.execute("SELECT name, value FROM waybill_note WHERE name LIKE '% log'").fetchall():
                file.execute("UPDATE waybill_note SET value = ? WHERE name = ?",
                             (json.dumps({"checkpoint": old_lines(json.loads(value)["checkpoint"])}), name))
        [(position,)] = self.sql("SELECT position FROM waybill_log_position WHERE slot = %s", slot)
        self.sql("DELETE FROM waybill_log_position WHERE slot = %s", slot)
        if store == MEMORY and not IS_POSTGRES:
            self.sql("INSERT INTO waybill_log_position VALUES (%s, %s)", slot, old_lines(position))

    def test_positions_stored_by_version_0_2_resume_without_a_gap_or_a_repetition(self):
        for count in 1, 2:
            self.insert([count])
            for store in (FILE, MEMORY) * (RELEASED is not None or count == 2):
                self.drain_as_released(store, store[:6])
        self.insert([3, 4])
        self.sql("DELETE FROM outboxevent WHERE id = 'E00003'")
        for store in FILE, MEMORY:
            self.assertEqual(self.drained(store, slot=store[:6]), [3, 4])
            self.assertNotRegex(self.said, "warning|seen before [1-9]")

    def test_refilling_a_gap_of_100_events_among_100_000_repeats_few_events(self):
        self.sql("CREATE TABLE shop (id bigint PRIMARY KEY, body text)")
        self.configure('name = "shop"\ncolumns = {event_payload = "body"}')
        # The other table has random keys and no time, and only PostgreSQL knows when its rows were written.
        def write(keys):
            self.sql("INSERT INTO shop VALUES " + ",".join(f"({key}, '1')" for key in keys))
            if IS_POSTGRES:
                self.sql("INSERT INTO outboxevent SELECT gen_random_uuid(), 'O', n, 'P', '1' "
                         f"FROM generate_series(1, {len(keys)}) AS n")

        def delivered():
            sources = [("--config", "source.toml")] + [("--from", self.url())] * IS_POSTGRES
            return [self.waybill("relay", *words, "--store", MEMORY, "--to", "stdout:?format=payload", "--batch",
                                 "1000",
                                 "--drain").stdout.count("\n") for words in sources]
        for first in 0, 100_000:  # The first half is read from the table, and the second from the log.
            write(range(first, first + 100_000, 2))
            self.assertEqual(set(delivered()), {50_000})
        write([199_001, *range(200_000, 200_099)])  # One commit is late.
        self.lose_log()
        for count in delivered():
            self.assertIn(count, range(100, 1100))
        self.assertEqual(set(delivered()), {0})

    def test_refilling_a_gap_does_not_send_rows_that_existing_skip_has_skipped(self):
        self.sql.each("CREATE TABLE shop (id bigint PRIMARY KEY, body text)", "INSERT INTO shop VALUES (1, '1')")
        self.configure('name = "shop"\ncolumns = {event_payload = "body"}', existing="skip")
        for key in 2, 3:
            self.follow(MEMORY)
            self.sql(f"INSERT INTO shop VALUES ({key}, '1')")
        self.lose_log()
        self.assertEqual([event["event_no"] for event in self.follow(MEMORY)], ["shop:3"])

    def test_the_initial_table_read_resumes_when_the_order_column_has_ties_and_nulls(self):
        self.sql(f"CREATE TABLE shop (a varchar(9), b {'bytea' if IS_POSTGRES else 'varbinary(9)'}, seq integer, "
                 "body text, PRIMARY KEY (a, b))")
        for n in range(24):
            self.sql("INSERT INTO shop VALUES (%s, %s, %s, '1')", "é %"[n % 3] + "x", b"\\k" + bytes([97 + n]),
                     [None, 2, 1, None][n % 4])
        self.configure('name = "shop"\norder = "seq"\ncolumns = {event_payload = "body"}', in_flight=5)
        said = [self.waybill("consume", "--config", "source.toml", "--store", FILE, "--count", 5).stderr
                for _ in range(3)]
        self.assertEqual(len(self.follow()), 24)
        self.assertEqual([text.count("seen before 0") for text in [*said, self.said]], [1] * 4)

    def test_an_operator_can_show_the_log_position_and_seek_to_another(self):
        self.assertEqual(self.consume(MEMORY, "--position")["position"], "none")
        self.drain(MEMORY)
        places = []
        for number in 1, 2, 3:
            time.sleep(1.1)  # MariaDB logs whole seconds.
            places.append((datetime.datetime.now(datetime.UTC).isoformat(),
                           self.consume(MEMORY, "--position")["end_of_log"]))
            self.insert([number])
        self.consume(MEMORY, "--seek", places[1][1].split()[0])
        self.assertEqual(self.drained(MEMORY), [2, 3])
        shown = self.consume(MEMORY, "--position")
        self.assertEqual((shown["store"], shown["reader"], shown["table_read"]), ("memory:", "none", "done"))
        if IS_POSTGRES:
            for place in places[2]:
                self.consume(MEMORY, "--seek", place, status=2)
                self.assertIn("can't go back", self.said)
        else:
            for place in places[2][0], places[2][1].split()[1].strip("()"):
                self.consume(MEMORY, "--seek", place)
                self.assertEqual(self.drained(MEMORY), [3], place)
        self.insert([4])
        self.consume(MEMORY, "--seek", "end")
        self.assertEqual(self.drained(MEMORY), [])
        self.consume(MEMORY, "--seek", "table")
        self.assertEqual(self.drained(MEMORY), [1, 2, 3, 4])
        self.assertNotIn("may be lost", self.said)
        self.consume(MEMORY, "--seek", "somewhere'", status=2)
        self.assertIn("is no place", self.said)

    def test_seeking_to_a_time_delivers_only_the_rows_written_since_then(self):
        self.sql("CREATE TABLE shop (id integer PRIMARY KEY, body text, at bigint)")
        self.configure('name = "shop"\ncolumns = {event_payload = "body", create_time = "at"}')
        for key in 1, 2:
            time.sleep(1.1)
            since = datetime.datetime.now(datetime.UTC).isoformat()
            self.sql(f"INSERT INTO shop VALUES ({key}, '1', {time.time_ns() // 1000})")
        self.waybill("consume", "--config", "source.toml", "--store", FILE, "--seek", since)
        self.assertEqual([event["event_no"] for event in self.follow()], ["shop:2"])


class Shards(Case):
    def create(self, name):
        self.sql(f"CREATE TABLE {name} (id integer PRIMARY KEY, a varchar(9), b varchar(9), body text)")

    def write(self, name, key):
        self.sql(f"INSERT INTO {name} (id, a, b, body) VALUES ({key}, 'A', 'B', '1')")

    def configure(self, pattern):
        (self.folder / "source.toml").write_text(
            f'[[source]]\nurl = "{self.url(table=None, tables=pattern)}"\n[source.table]\nname = "shop"\n'
            'columns = {event_payload = "body", event_type = "a", topic = "b"}')

    def follow(self):
        events = self.drain(FILE, "--config", "source.toml")
        self.assertEqual({(event["event_type"], event["topic"]) for event in events} - {("A", "B")}, set())
        return [event["event_no"].partition(".")[2] for event in events]

    def test_64_tables_take_at_most_4_connections(self):
        names = [f"shop_{number:02}" for number in range(64)]
        for name in [*names, "shop_other"]:
            self.create(name)
            self.write(name, 1)
        self.configure("shop_%3F%3F")
        sessions = ("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'waybill'" if IS_POSTGRES else
                    "SELECT count(*) - 1 FROM information_schema.processlist WHERE db = DATABASE()")
        consumer, counts = self.start("consume", "--config", "source.toml", "--store", FILE), []
        for count in 64, 128:
            self.wait(lambda count=count: self.stats()["by_status"]["pending"] == count,
                      step=lambda: counts.extend(self.sql(sessions)[0][0] for _ in range(50)))
            for name in reversed(names if count == 64 else []):
                self.write(name, 2)
        counts.append(self.sql(sessions)[0][0])  # A wait that ends at its first look has counted nothing.
        self.stop(consumer)
        self.assertLessEqual(max(counts), 4)
        self.assertEqual(self.follow(), [f"{name}:1" for name in names] + [f"{name}:2" for name in reversed(names)])

    def test_tables_in_several_schemas_can_be_created_altered_and_dropped_while_followed(self):
        first, second = (f"{self.database}_{number}" for number in (1, 2))
        for schema in first, second:
            self.sql(f"CREATE SCHEMA {schema}")
            self.create(f"{schema}.shop_a")
            self.write(f"{schema}.shop_a", 1)
        self.configure(f"{self.database}_*.shop_*")
        self.assertEqual(self.follow(), ["shop_a:1"] * 2)
        self.sql(f"ALTER TABLE {first}.shop_a " + ("ADD extra integer"
                                                   if IS_POSTGRES else "MODIFY a varchar(9) AFTER b"))
        for schema in first, second:
            self.write(f"{schema}.shop_a", 2)
        self.sql(f"DROP TABLE {second}.shop_a")
        self.assertEqual(self.follow(), ["shop_a:2"] * 2)
        self.create(f"{second}.shop_b")
        self.write(f"{second}.shop_b", 3)
        self.assertEqual([number.partition("@")[0] for number in self.follow()], ["shop_b:3"])


if __name__ == "__main__":
    unittest.main()
