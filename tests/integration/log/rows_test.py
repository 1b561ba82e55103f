"""What becomes of a row after its insert: the application changes a delayed one, and the source deletes a delivered
one if it is asked to."""

import json
import time
import unittest
from datetime import datetime
from unittest import mock

from tests.integration.log.case import FILE, KIND, MEMORY, Case, new_server, only_on
from tests.support.testkit import postgres_program

MAPPING = """name = "jobs"\nstatus = {pending = "NEW", succeeded = "DONE", cancelled = "OFF"}
    columns = {event_no = "number", aggregate_id = "owner", event_payload = "body", publish_status = "state", \
    next_retry_time = "due", deleted = "gone"}"""
FAR = 86400
# Each has the seconds until its event is due, what is done to the row before, and whether the event is sent.
HISTORIES = {
    "untouched": (0, [], True),
    "cancelled": (0, ["UPDATE jobs SET state = 'OFF'"], False),
    "finished": (0, ["UPDATE jobs SET state = 'DONE'"], False),
    "hidden": (0, ["UPDATE jobs SET gone = 1"], False),
    "deleted": (0, ["DELETE FROM jobs"], False),
    "postponed": (0, [f"UPDATE jobs SET due = due + {FAR}"], False),
    "postponed_a_little": (0, ["UPDATE jobs SET due = due + 1"], True),
    "advanced": (FAR, [f"UPDATE jobs SET due = due - {FAR}"], True),
    "undelayed": (FAR, ["UPDATE jobs SET due = NULL"], True),
    "given_up": (FAR, ["DELETE FROM jobs"], False),
}
SENT = {name for name, (*_, is_sent) in HISTORIES.items() if is_sent} | {"behind_given_up"}


class Rows(Case):
    def setUp(self):
        super().setUp()
        self.create_jobs()

    def create_jobs(self):
        self.sql(f"CREATE TABLE jobs (id {self.server.serial} PRIMARY KEY, number varchar(40) UNIQUE, "
                 "owner varchar(40), body text, state varchar(9) DEFAULT 'NEW', due bigint, gone integer DEFAULT 0)")

    def source(self, store, **options):
        name = store[:6] + ".toml"
        (self.folder / name).write_text(f'[[source]]\nurl = "{self.url(table=None, slot=store[:6], **options)}"\n'
                                        f"[source.table]\n{MAPPING}")
        return "--config", name

    def add(self, number, due, owner=None):
        self.sql("INSERT INTO jobs (number, owner, body, due) VALUES (%s, %s, '1', %s)", number, owner or number, due)

    def write_histories(self, seconds):
        """Returns the time at which all that is to be sent is due."""
        due = int(time.time()) + seconds
        for name, (delay, *_) in HISTORIES.items():
            self.add(name, due + delay)
        self.add("behind_given_up", None, owner="given_up")
        return due + 1

    def change_rows(self):
        for name, (_, statements, _) in HISTORIES.items():
            for statement in statements:
                self.sql(f"{statement} WHERE number = '{name}'")

    def polled(self):
        (self.folder / "table.toml").write_text("[table]\n" + MAPPING)
        self.waybill("init", "--store", self.url(table=None), "--config", "table.toml")
        return self.drain(self.url(table=None), "--config", "table.toml")

    def assert_same(self, events, polled):
        def content(some):
            return sorted((one["event_no"], one["event_headers"], one["event_payload"]) for one in some)
        self.assertEqual(content(events), content(polled))
        self.assertEqual({one["event_no"] for one in events}, SENT)

    def test_changes_to_scheduled_rows_while_no_relay_runs_give_the_same_events_as_polling(self):
        """The file has stored the events before, and the relay without one has not read them."""
        for store in FILE, MEMORY:
            self.drain(store, *self.source(store))
        due = self.write_histories(3)
        self.waybill("consume", *self.source(FILE)[:2], "--store", FILE, "--drain")
        self.change_rows()
        time.sleep(max(0, due + 0.1 - time.time()))
        followed = [self.drain(store, *self.source(store)) for store in (FILE, MEMORY)]
        polled = self.polled()
        for events in followed:
            self.assert_same(events, polled)
        self.assertIn("its row was cancelled", self.waybill("show", "--store", FILE, "deleted").stdout)

    def test_a_delay_gives_the_due_time_of_a_row_that_has_none_yet(self):
        self.sql("ALTER TABLE jobs ADD made bigint")
        mapping = MAPPING.replace('deleted = "gone"}', 'create_time = "made"}\npaths = {delay = "$.wait"}')
        made = int(time.time()) - 600
        with mock.patch(f"{__name__}.MAPPING", mapping):
            self.take_in()
            for number, wait in {"later": "00:20:00", "days": "2.03:04:05.6", "none": "soon"}.items():
                self.sql("INSERT INTO jobs (number, body, made) VALUES (%s, %s, %s)",
                         number, json.dumps({"wait": wait}), made)
            self.take_in()
        events = map(json.loads, self.waybill("list", "--store", FILE, "--json").stdout.splitlines())
        self.assertEqual({one["event_no"]: datetime.fromisoformat(one["next_retry_time"]).timestamp() - made
                          for one in events if one["next_retry_time"]}, {"later": 1200, "days": 183_845})

    def partition_jobs(self):
        """Each ten keys have a partition."""
        columns = ("id bigint, number varchar(40), owner varchar(40), body text, state varchar(9) DEFAULT 'NEW', "
                   "due bigint, gone integer DEFAULT 0, PRIMARY KEY (id)")
        self.sql("DROP TABLE jobs")
        if KIND == "postgres":
            self.sql.each(f"CREATE TABLE jobs ({columns}) PARTITION BY RANGE (id)", *(
                f"CREATE TABLE p{n} PARTITION OF jobs FOR VALUES FROM ({n}0) TO ({n + 1}0)" for n in (1, 2, 3)))
        else:
            self.sql(f"CREATE TABLE jobs ({columns}) PARTITION BY RANGE (id) (" +
                     ", ".join(f"PARTITION p{n} VALUES LESS THAN ({n + 1}0)" for n in (1, 2, 3)) + ")")

    def add_with_keys(self, due, **keys):
        for number, key in keys.items():
            self.sql("INSERT INTO jobs (id, number, owner, body, due) VALUES (%s, %s, %s, '1', %s)",
                     key, number, number, due)

    def take_in(self):
        """Returns the states of the stored events, once the source has caught up."""
        self.said = self.waybill("consume", *self.source(FILE)[:2], "--store", FILE, "--drain").stderr
        events = map(json.loads, self.waybill("list", "--store", FILE, "--json").stdout.splitlines())
        return {one["event_no"]: {0: "pending", 4: "cancelled"}[one["publish_status"]] for one in events}

    def test_only_a_delete_cancels_and_not_a_partition_that_is_dropped_or_emptied(self):
        self.partition_jobs()
        self.take_in()
        self.add_with_keys(int(time.time()) + FAR, dropped=10, emptied=20, deleted=30, kept=31)
        self.take_in()
        self.add_with_keys(int(time.time()) + FAR, dropped_unread=11, emptied_unread=21)
        self.sql.each(*("DROP TABLE p1", "TRUNCATE p2") if KIND == "postgres" else
                      ("ALTER TABLE jobs DROP PARTITION p1", "ALTER TABLE jobs TRUNCATE PARTITION p2"),
                      "DELETE FROM jobs WHERE id = 30")
        states = self.take_in()
        self.assertEqual(states.pop("deleted"), "cancelled")
        self.assertEqual(states, dict.fromkeys(["dropped", "emptied", "kept", "dropped_unread", "emptied_unread"],
                                               "pending"))
        self.assertIn("without a DELETE", self.said)

    def test_scheduled_events_of_a_truncated_table_are_still_sent_also_with_a_memory_store(self):
        for store in FILE, MEMORY:
            self.drain(store, *self.source(store))
        due = int(time.time()) + 4
        self.add("emptied", due)
        self.take_in()
        self.sql("TRUNCATE TABLE jobs")
        self.assertEqual(self.take_in(), {"emptied": "pending"})
        time.sleep(max(0, due + 0.1 - time.time()))
        for store in FILE, MEMORY:
            self.assertEqual([one["event_no"] for one in self.drain(store, *self.source(store))], ["emptied"])

    def test_deleting_a_scheduled_row_cancels_its_event_after_the_table_was_rewritten(self):
        self.take_in()
        self.add("deleted", int(time.time()) + FAR)
        self.take_in()
        self.sql.each("VACUUM FULL jobs" if KIND == "postgres" else "ALTER TABLE jobs FORCE", "DELETE FROM jobs")
        self.start_printing(FILE)
        self.wait(lambda: self.stats()["by_status"]["cancelled"] == 1)

    @only_on("postgres")
    def test_deleting_a_scheduled_row_cancels_its_event_in_a_rewritten_partition(self):
        self.partition_jobs()
        self.add_with_keys(int(time.time()) + FAR, deleted=10, kept=11)
        self.take_in()
        self.sql.each("VACUUM FULL p1", "DELETE FROM jobs WHERE id = 10")
        self.assertEqual(self.take_in(), {"deleted": "cancelled", "kept": "pending"})

    @only_on("mariadb", "mysql9")
    def test_deleting_the_last_of_2000_scheduled_rows_between_two_runs_cancels_its_event(self):
        """The source compares 250 events at a time with their rows, and knows the 1,000 that are due next."""
        self.take_in()
        self.sql("INSERT INTO jobs (number, body, due) VALUES " +
                 ",".join(f"('n{n}', '1', {int(time.time()) + FAR + n})" for n in range(2000)))
        self.take_in()
        self.sql("DELETE FROM jobs WHERE number = 'n1999'")
        self.take_in()
        self.assertEqual(self.stats()["by_status"]["cancelled"], 1)

    @only_on("mariadb", "mysql9")
    def test_any_form_of_delete_cancels_a_scheduled_event_but_only_before_its_due_time(self):
        self.drain(MEMORY, *self.source(MEMORY))
        due = int(time.time()) + 4
        for number in "whole", "key_alone", "compressed", "cleaned_up":
            self.add(number, due)
        self.sql("DELETE FROM jobs WHERE number = 'whole'")
        self.session().each("SET binlog_row_image = 'MINIMAL'", "DELETE FROM jobs WHERE number = 'key_alone'")
        if KIND == "mariadb":
            self.stack.callback(self.session(),
                                "SET GLOBAL log_bin_compress = 0, GLOBAL log_bin_compress_min_len = 256")
        self.sql.each("SET GLOBAL log_bin_compress = 1, GLOBAL log_bin_compress_min_len = 10" if KIND == "mariadb" else
                      "SET binlog_transaction_compression = ON", "DELETE FROM jobs WHERE number = 'compressed'")
        time.sleep(max(0, due + 0.1 - time.time()))
        self.sql("DELETE FROM jobs")
        events = self.drain(MEMORY, *self.source(MEMORY, in_flight=1))
        self.assertEqual([one["event_no"] for one in events], ["cleaned_up"])

    def start_printing(self, store, **options):
        file = self.folder / (store[:6] + ".ndjson")
        with file.open("w") as output:
            relay = self.start("relay", *self.source(store, **options), "--store", store,
                               "--to", "stdout:?format=event", stdout=output)
        return relay, lambda: [json.loads(line) for line in file.read_text().split("\n")[:-1]]

    def test_changes_to_scheduled_rows_while_relays_run_give_the_same_events_as_polling(self):
        relays = [self.start_printing(store) for store in (FILE, MEMORY)]
        self.wait_for_log("consuming", times=2)
        self.write_histories(FAR)
        self.add("read", None)
        self.wait(lambda: all(len(arrived()) == 2 for _, arrived in relays))  # It, and "behind_given_up".
        self.change_rows()
        self.sql(f"UPDATE jobs SET due = due - {FAR} + 2")
        self.wait(lambda: all(len(arrived()) > len(SENT) for _, arrived in relays))
        self.sql("DELETE FROM jobs WHERE number = 'read'")
        for relay, _ in relays:
            self.stop(relay)
        polled = self.polled()
        for _, arrived in relays:
            self.assert_same([one for one in arrived() if one["event_no"] != "read"], polled)

    def test_change_that_commits_after_the_due_time_still_cancels_or_moves_the_event(self) -> None:
        relays = [self.start_printing(store) for store in (FILE, MEMORY)]
        self.wait_for_log("consuming", times=2)
        due = int(time.time()) + 4
        changes = {"cancelled": "state = 'OFF'", "moved": f"due = due + {FAR}", "locked_first": "state = 'OFF'",
                   "rolled_back": "state = 'OFF'"}
        for number in *changes, "untouched":
            self.add(number, due)
        sessions = {number: self.session() for number in changes}
        for number, session in sessions.items():
            session("BEGIN")
            if number == "locked_first":  # On PostgreSQL, two transaction ids then hold the row.
                session.each(f"SELECT id FROM jobs WHERE number = '{number}' FOR UPDATE", "SAVEPOINT later")
            session(f"UPDATE jobs SET {changes[number]} WHERE number = '{number}'")
        self.wait(lambda: all(arrived() for _, arrived in relays))
        self.assertGreaterEqual(time.time(), due)
        self.add("written_later", int(time.time()) + 2)  # MariaDB also locks the gap before each of those numbers.
        self.wait(lambda: all(len(arrived()) >= 2 for _, arrived in relays))
        for number, session in sessions.items():
            session("ROLLBACK" if number == "rolled_back" else "COMMIT")
        self.wait(lambda: self.stats()["by_status"]["cancelled"] == 2)
        self.wait(lambda: all(len(arrived()) >= 3 for _, arrived in relays))
        for relay, arrived in relays:
            self.stop(relay)
            self.assertEqual([one["event_no"] for one in arrived()], ["untouched", "written_later", "rolled_back"])

    def test_a_relay_that_takes_over_still_cancels_a_scheduled_event_whose_row_is_deleted(self):
        first, _ = self.start_printing(FILE)
        self.wait_for_log("consuming")
        self.start_printing(FILE)
        self.wait_for_log("another relay follows")
        self.add("late", int(time.time()) + FAR)
        self.wait(lambda: self.stats()["by_status"]["pending"] == 1)
        self.stop(first)
        self.sql("DELETE FROM jobs")
        self.wait(lambda: self.stats()["by_status"]["cancelled"] == 1)

    def test_a_scheduled_event_waits_while_its_database_is_down_unless_the_operator_sends_it(self):
        self.use(new_server(self.stack).start())
        self.create_jobs()
        due = int(time.time()) + 4
        for number in "cancelled", "kept", "sent":
            self.add(number, due)
        self.waybill("consume", *self.source(FILE)[:2], "--store", FILE, "--drain")
        self.sql("DELETE FROM jobs WHERE number = 'cancelled'")
        self.server.stop()
        time.sleep(max(0, due + 0.1 - time.time()))
        _, arrived = self.start_printing(FILE)
        self.wait_for_log("trying again")
        self.waybill("send", "--store", FILE, "sent")
        self.wait(arrived)
        self.server.start()
        self.wait(lambda: self.stats()["by_status"]["pending"] == 0 and len(arrived()) >= 2)
        self.assertEqual([event["event_no"] for event in arrived()], ["sent", "kept"])

    @only_on("postgres")
    def test_delayed_row_whose_commit_waits_for_a_standby_is_not_taken_for_deleted(self):
        self.use(new_server(self.stack, "--synchronous-standby-names=absent", "--synchronous-commit=local").start())
        self.create_jobs()
        self.start_printing(FILE, timeout="2s")
        self.wait_for_log("consuming")
        writer = self.start_psql(f"SET synchronous_commit = on; INSERT INTO jobs (number, body, due) "
                                 f"VALUES ('slow', '1', {int(time.time()) + FAR})")
        self.wait_for_log("may wait for a standby")
        self.sql("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
        writer.wait()
        self.wait(lambda: self.stats()["by_status"]["pending"] == 1)

    def start_psql(self, statement):
        return self.start(self.url(table=None), "--command", statement, program=postgres_program("psql"))

    @only_on("mariadb", "mysql9")
    def test_a_writer_that_uses_the_servers_time_zone_gets_a_warning(self):
        self.use(new_server(self.stack, "--default-time-zone=+03:00").start())
        self.waybill("init", "--store", self.url(table=None, time_zone="UTC"))
        for number in "existing", "logged":
            self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                     "publish_channel, event_payload, create_time) VALUES (%s, 'O', '7', 'P', 's', 'MQ', '1', NOW())",
                     number)
            self.drain(table=None)
            self.assertIn("add time_zone=+03:00", self.said)
        self.drain(MEMORY, table=None, slot="told", time_zone="%2B03:00")
        self.assertNotIn("warning", self.said)

    def left(self):
        return [number for (number,) in self.sql("SELECT number FROM jobs ORDER BY id")]

    def test_rows_are_deleted_after_their_delivery_where_that_is_asked_for(self):
        self.add("existing", None)
        self.add("delayed", int(time.time()) + FAR)
        self.drain(FILE, *self.source(FILE, delete_after="1h"))
        self.add("logged", None)
        self.waybill("consume", *self.source(FILE, delete_after="0s")[:2], "--store", FILE, "--drain")
        self.assertEqual(self.left(), ["delayed", "logged"])
        delivered = self.drain(FILE, *self.source(FILE, delete_after="0s"))
        self.assertEqual([one["event_headers"] for one in delivered], [None])
        self.assertEqual(self.left(), ["delayed"])
        self.sql("UPDATE jobs SET due = NULL")
        self.drain(FILE, *self.source(FILE, delete_after="1h"))
        self.assertEqual(self.left(), ["delayed"])
        self.drain(FILE, *self.source(FILE, delete_after="0s"))
        self.assertEqual(self.left(), [])

    def test_delete_after_keeps_only_the_rows_that_a_foreign_key_protects(self):
        [(key_type,)] = self.sql(
            "SELECT " + ("data_type" if KIND == "postgres" else "column_type") + " FROM information_schema.columns "
            "WHERE table_name = 'jobs' AND column_name = 'id'" +
            " AND table_schema = DATABASE()" * (KIND != "postgres"))
        # The catalogue's key of the first table is followed. The brace in the second leaves it to the server to refuse.
        tables = "receipt", '"odd{"' if KIND == "postgres" else "`odd{`"
        for table in tables:
            self.sql(f"CREATE TABLE {table} (job {key_type}, FOREIGN KEY (job) REFERENCES jobs (id))")
        for store in FILE, MEMORY:
            self.drain(store, *self.source(store, delete_after="0s"))
            for number in "abcd":
                self.add(store[0] + number, None)
            for table, number in zip(tables, "ac", strict=True):
                self.sql(f"INSERT INTO {table} SELECT id FROM jobs WHERE number = '{store[0]}{number}'")
            self.drain(store, *self.source(store, delete_after="0s"))
            self.assertEqual(self.left()[-2:], [store[0] + "a", store[0] + "c"])
            self.assertIn("a foreign key protects", self.said)
        self.sql.each(*(f"DELETE FROM {table}" for table in tables))
        self.drain(FILE, *self.source(FILE, delete_after="0s"))
        self.assertNotIn(FILE[0] + "a", self.left())

    def test_delete_after_is_refused_unless_events_stay_in_the_store_for_longer(self):
        self.drain(FILE, *self.source(FILE, delete_after="7d"), status=2)
        self.assertIn("purge-after=7d", self.said)
        self.waybill("rules", "--store", FILE, "purge-after=8d")
        self.drain(FILE, *self.source(FILE, delete_after="7d"))
        self.waybill("rules", "--store", FILE, "archive-after=1d")
        self.drain(FILE, *self.source(FILE, delete_after="7d"), status=2)

    def test_delete_after_with_a_memory_store_spares_a_later_row_with_the_same_key(self):
        self.drain(MEMORY, *self.source(MEMORY, delete_after="1s"), status=2)
        self.add("existing", None)
        self.drain(MEMORY, *self.source(MEMORY, delete_after="0s"))
        self.add("first", None)
        self.add("logged", None)
        [(key,)] = self.sql("SELECT id FROM jobs WHERE number = 'first'")
        self.sql.each(f"DELETE FROM jobs WHERE id = {key}",
                      f"INSERT INTO jobs (id, number, body, state) VALUES ({key}, 'second', '1', 'DONE')")
        self.assertEqual(len(self.drain(MEMORY, *self.source(MEMORY, delete_after="0s"))), 2)
        self.assertEqual(self.left(), ["second"])

    def ids(self):
        return [key for (key,) in self.sql("SELECT id FROM outboxevent ORDER BY id")]

    def test_a_locked_row_does_not_block_other_deletions_and_is_deleted_by_the_next_run(self):
        """The account has only the rights that the manual asks for."""
        name = self.database
        if KIND == "postgres":
            self.sql(f"CREATE ROLE {name} LOGIN REPLICATION PASSWORD 'secret'")
        else:
            self.sql.each(f"CREATE USER {name} IDENTIFIED BY 'secret'",
                          f"GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO {name}")
        for store in FILE, MEMORY:
            options = {"slot": store[:6], "existing": "skip", "delete_after": "0s"}
            self.drain(store, **options)
            self.sql.each(f"GRANT SELECT, DELETE ON outboxevent TO {name}",
                          f"GRANT SELECT, INSERT, UPDATE, DELETE ON waybill_log_position TO {name}")
            options["login"] = f"{name}:secret"
            self.insert(range(20))
            holder = self.session()
            holder.each("BEGIN", "SELECT id FROM outboxevent WHERE id = 'E00007' FOR UPDATE")
            self.assertEqual(len(self.drained(store, **options)), 20)
            self.assertEqual(self.ids(), ["E00007"], self.said)
            holder("COMMIT")
            self.drain(store, **options)
            self.assertEqual(self.ids(), [], self.said)

    def test_delete_after_with_a_memory_store_keeps_only_the_rows_of_undelivered_events(self):
        self.sql("INSERT INTO outboxevent VALUES ('unfit', '', '', NULL, NULL)")
        self.start_relay(MEMORY, answer=lambda n: 400 if n == 0 else 200, delete_after="0s")
        self.insert(range(7))
        self.wait(lambda: self.ids() == ["E00000", "E00003", "E00006", "unfit"])


if __name__ == "__main__":
    unittest.main()
