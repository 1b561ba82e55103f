"""store_test.py sqlite|mariadb|mysql9|postgres [-k WORD]: what `doctor` and `setup` advise about a store works."""

import json
import shlex
import sqlite3
import sys
import unittest
from contextlib import closing
from dataclasses import dataclass

from tests.command.advice.shop import Shop, add_tests
from tests.stores.table_layouts.application import shared_server
from tests.support.testkit import Receiver, Session, grants_of, steps_of

SQLITE, POSTGRES, MYSQL = ("sqlite",), ("postgres",), ("mariadb", "mysql9")
ALL = SQLITE + POSTGRES + MYSQL
OUTBOX = "ALTER TABLE biz_outbox_event"


@dataclass(frozen=True)
class Fault:
    finding: str
    kinds: tuple
    steps: list  # They bring it about, as Shop.do() takes them.
    table: str = "own"
    kept: str = ""  # This part of the table's definition must outlast the cure.
    is_hint: bool = False  # The finding is "ok", and has its statement in its detail.
    by_hand: tuple = ()  # These steps do what the advice asks for in words, before its commands.


def drop_trigger(shop):
    (name,), = shop.sql({"sqlite": "SELECT name FROM sqlite_master WHERE type = 'trigger' AND tbl_name = 'outboxevent'",
                         "postgres": "SELECT tgname || ' ON outboxevent' FROM pg_trigger WHERE tgname LIKE '%copy%'"}
                        .get(shop.kind, "SELECT trigger_name FROM information_schema.triggers "
                                        "WHERE trigger_schema = DATABASE()"))
    shop.sql(f"DROP TRIGGER {name}")


def deliver(shop):
    shop.arrived += map(int, shop.said("waybill relay --to stdout:?format=payload --drain").split())


def truncate_after_archiving(shop):
    deliver(shop)
    shop.do("waybill archive --before 2200-01-01T00:00:00Z",
            "TRUNCATE biz_outbox_event" + (" RESTART IDENTITY" if shop.kind == "postgres" else ""))


def hide_rows_from_changes(shop):
    shop.use_new_account()
    shop.sql(f"GRANT ALL ON ALL TABLES IN SCHEMA public TO {shop.name}", f"{OUTBOX} ENABLE ROW LEVEL SECURITY",
             "CREATE POLICY reading ON biz_outbox_event FOR SELECT USING (true)")


def spoil_a_page(shop, of="idx_inbox_consume_time"):
    (start, size), = shop.sql("PRAGMA wal_checkpoint(TRUNCATE)", "SELECT (rootpage - 1) * page_size, page_size FROM "
                              f"sqlite_master, pragma_page_size WHERE name = '{of}'")
    with (shop.folder / "shop.db").open("r+b") as file:
        file.seek(start)
        file.write(bytes(size))


def spoil_a_table_of_the_application(shop):
    """Only the application has the collation that it takes to rebuild this table."""
    with closing(sqlite3.connect(shop.folder / "shop.db")) as connection:
        connection.create_collation("theirs", lambda a, b: (a > b) - (a < b))
        connection.executescript("CREATE TABLE t (name COLLATE theirs UNIQUE); INSERT INTO t VALUES ('a')")
    shop.shell("cp shop.db copy.db")
    spoil_a_page(shop, "t")
    shop.use_option("recover=salvage")
    shop.shell("waybill init")


def add_rule_of_a_later_release(shop):
    (note,), = shop.sql("SELECT value FROM waybill_note WHERE name = 'rules'")
    shop.sql(f"UPDATE waybill_note SET value = '{note.replace('purge-after', 'melt-after')}' WHERE name = 'rules'")


def lose_the_zone_of_a_default(shop):
    shop.use_option("time_zone=%2B08:00")
    shop.do("waybill init", f"{OUTBOX} ALTER create_time SET DEFAULT (UTC_TIMESTAMP(6))")


def change_the_filter(shop):
    shop.configure('[table]\nlayout = "outbox"\nfilter = "t.id > 0"')
    shop.do("waybill init")
    shop.configure('[table]\nlayout = "outbox"\nfilter = "t.id >= 0"')


def use_deliveries(shop, table, condition=None):
    shop.configure(f'[table]\nlayout = "outbox"\ndelivery_table = "{table}"\n' +
                   (f'filter = "{condition}"' if condition else ""))


def split_by_filters(shop):
    """A delivery table that was there before its filter keeps the state of the whole table."""
    for settings in ("low",), ("low", "t.id < 0"), ("high",), ("high", "t.id > 0"):
        use_deliveries(shop, *settings)
        shop.do("waybill init")


FAULTS = {
    "a lost table": Fault("indexes", ALL, ["DROP TABLE waybill_attempt"]),
    "a lost version": Fault("open", MYSQL, ["DROP TABLE waybill_schema"]),
    "a lost column": Fault("columns", ALL, [f"{OUTBOX} DROP COLUMN remark"]),
    "a lost trigger": Fault("trigger", ALL, [drop_trigger, Shop.write], "no-status"),
    "rows past the trigger": Fault("trigger", ALL, ["DELETE FROM waybill_delivery_copy"], "no-status"),
    "an unknown rule": Fault("rules", SQLITE, [add_rule_of_a_later_release]),
    "an unknown filter": Fault("filter", SQLITE, [change_the_filter], "status"),
    "filters with one state": Fault("filter", ALL, [split_by_filters], "status", by_hand=(
        deliver, lambda shop: use_deliveries(shop, "anew", "t.id > 0"))),
    "a row that is no event": Fault("rows", ALL, ["UPDATE outbox SET message_type = NULL WHERE id = 2", deliver],
                                    "status", by_hand=("UPDATE outbox SET message_type = 'PAID'",)),
    "a rollback journal": Fault("journal-mode", SQLITE, ["PRAGMA journal_mode = DELETE"]),
    "no auto-vacuum": Fault("auto-vacuum", SQLITE, [], "status"),
    "a broken page": Fault("integrity", SQLITE, [spoil_a_page]),
    # An append leaves that file, as gateway/damage_test.cpp shows.
    "damage that an append has met": Fault("damage", SQLITE, [spoil_a_page, "touch shop.db-suspect"]),
    "damage beyond salvage": Fault("damage", SQLITE, [spoil_a_table_of_the_application],
                                   by_hand=("cp copy.db shop.db",)),
    "another index for claims": Fault("claim-plan", SQLITE, [
        "DROP INDEX idx_outbox_new", "CREATE INDEX idx_outbox_new ON biz_outbox_event (topic)"]),
    "ids that begin again": Fault("ids", MYSQL, [truncate_after_archiving]),
    "a lost unique key": Fault("keys", MYSQL, [f"{OUTBOX} DROP KEY uk_event_no"]),
    "rows without a status": Fault("null-rows", MYSQL, [f"{OUTBOX} MODIFY publish_status INT", Shop.write]),
    "a default in another zone": Fault("time-defaults", MYSQL, [lose_the_zone_of_a_default]),
    "a wider key": Fault("key", MYSQL, ["ALTER TABLE domain_event_outbox MODIFY event_id VARCHAR(99)"], "text-key"),
    "an outgrown copy": Fault("trigger", MYSQL, ["ALTER TABLE outboxevent MODIFY type VARBINARY(64)"], "no-status"),
    "latin1": Fault("charset", MYSQL, ["UPDATE biz_outbox_event SET event_no = 'e1' WHERE event_no = 'E2'",
                                       f"{OUTBOX} CONVERT TO CHARACTER SET latin1 COLLATE latin1_bin"]),
    "latin1 of the application": Fault("charset", MYSQL, [f"{OUTBOX} CONVERT TO CHARSET latin1"], "reference"),
    "latin1 in deliveries": Fault("charset", MYSQL, ["ALTER TABLE waybill_delivery CONVERT TO CHARSET latin1"],
                                  "text-key"),
    "the order index of the reference": Fault("order-index", MYSQL, [], "reference"),
    "a unique order index": Fault("order-index", MYSQL, [
        f"{OUTBOX} DROP KEY idx_aggregate, ADD UNIQUE idx_aggregate (aggregate_type, aggregate_id, trace_id)"],
        "reference", kept="(`aggregate_type`,`aggregate_id`,`trace_id`)"),
    "another key for claims": Fault("claim-plan", MYSQL, [
        f"{OUTBOX} DROP KEY idx_status_retry_time, ADD KEY idx_status_retry_time (topic)"]),
    "a key for claims of the application": Fault("claim-plan", MYSQL, [
        f"{OUTBOX} DROP KEY idx_status_retry_time, ADD KEY idx_status_retry_time (publish_status, topic)"],
        "reference", kept="(`publish_status`,`topic`)"),
    "a short column": Fault("columns", MYSQL, [f"{OUTBOX} MODIFY locked_by VARCHAR(8) DEFAULT 'no' COMMENT 'who'"],
                            "reference", kept="DEFAULT 'no' COMMENT 'who'"),
    "no index for replay": Fault("replay-index", MYSQL, [], is_hint=True),
    "the column of an old release": Fault("room", MYSQL, [f"{OUTBOX} ADD waybill_room INT AS (1) STORED INVISIBLE"],
                                          is_hint=True),
    "a sequence with a cache": Fault("sequence", POSTGRES, [f"{OUTBOX} ALTER id SET CACHE 20"]),
    "a policy": Fault("row-security", POSTGRES, [hide_rows_from_changes]),
}


class Store(Shop):
    def complaints(self, fault):
        found = [one for one in self.doctor() if one["name"] == fault.finding]
        if fault.is_hint:
            return [one["detail"] for one in found if steps_of(one["detail"])]
        return [one["advice"] or one["detail"] for one in found if one["level"] != "ok"]

    def doctor_cures(self, fault):
        self.open(fault.table)
        self.arrived = []
        self.do(Shop.write, *fault.steps)
        complaints = self.complaints(fault)
        self.assertTrue(complaints, self.doctor())
        self.do(*fault.by_hand)
        self.follow(complaints[0])
        self.assertEqual(self.complaints(fault), [])
        self.assertEqual([one for one in self.doctor() if one["level"] == "error"], [])
        self.write()
        self.assertEqual(self.arrived + self.drain(), self.written)
        if fault.kept:
            self.assertIn(fault.kept, self.sql("SHOW CREATE TABLE biz_outbox_event")[0][1])

    def the_refusal_of_init_cures_a_lost_version(self, table):
        self.open(table)
        self.write()
        arrived, rules = self.drain(), self.said("waybill rules")
        self.do(Shop.write, "DROP TABLE waybill_schema")
        init, = (one["advice"] for one in self.doctor() if one["name"] == "open")
        self.follow(self.shell(init, status=1).stderr)
        self.assertEqual([one for one in self.doctor() if one["level"] == "error"], [])
        self.write()
        self.assertEqual((arrived + self.drain(), self.said("waybill rules")), (self.written, rules))

    def check_leads_to_the_grant_that_a_running_relay_lacks(self, right):
        self.open()
        self.use_new_account("waybill_schema", "waybill_note", self.table)
        self.do(*grants_of(self.doctor()), Shop.write)
        receiver = self.stack.enter_context(Receiver())
        self.spawn("relay", "--to", receiver.url)
        self.see("OK - backlog 0", "waybill check")
        self.do(f"REVOKE {right} ON {self.table} FROM {self.name}", Shop.write)
        doctor, *_ = steps_of(self.see("can't use the store", "waybill check").partition("see its log")[2])
        self.do(*grants_of(map(json.loads, self.said(f"{doctor} --json").splitlines())))
        self.see("OK - backlog 0", "waybill check")
        self.assertEqual([int(one.headers["ce-id"][1:]) for one in receiver.requests], self.written)

    def the_grants_of_doctor_suffice(self, table):
        self.open(table)
        beside = {"status": ["waybill_delivery"], "no-status": ["waybill_delivery_copy"]}.get(table, [])
        self.use_new_account("waybill_schema", "waybill_note", self.table, *beside)
        self.do(*grants_of(self.doctor()))
        self.assertEqual([one for one in self.doctor() if one["level"] == "error" or grants_of([one])], [])
        self.assertNotIn("no trigger", str(self.doctor()))
        receiver = self.stack.enter_context(Receiver())
        self.shell(f"waybill subscriptions add audit --to {receiver.url}")
        self.write(400 if table == "own" else 3)  # After a burst, a write-once relay has notes to delete.
        relay = f"waybill relay --to stdout:?format=payload --allow-destination {receiver.url}"
        self.assertEqual((self.drain(relay), len(receiver.requests)), (self.written, len(self.written)))
        if table in ("own", "jobs"):
            self.do("waybill rollup", "waybill archive --before 2200-01-01T00:00:00Z")
        else:
            self.shell("waybill rules purge-after=1d")
            self.do(*grants_of(self.doctor()))
        self.shell("waybill purge --before 2200-01-01T00:00:00Z")
        self.assertEqual(self.sql(f"SELECT COUNT(*) FROM {self.table}"), [(0,)])

    def set_up(self):
        self.variables.pop("WAYBILL_CONFIG", None)
        return json.loads(self.shell(f"waybill setup --store {shlex.quote(self.store())} --to stdout:?format=payload "
                                     "--force --json").stdout)

    def setup_serves_a_second_table(self, tables):
        first, second = tables
        self.open(first)
        self.write()
        self.create(second)
        refusal = self.shell(f"waybill stats --store {shlex.quote(self.store())}", status=1).stderr
        self.assertNotIn("waybill init", refusal)
        for _ in range(2):  # The second file goes on where the first has ended.
            self.write()
            init, relay = self.set_up()["next"]
            self.shell(init)
            self.assertEqual(self.drain(relay), self.written[-2:])
        self.assertEqual(self.drain("waybill relay -c shop.toml --to stdout:?format=payload"), [1, 2])

    def a_variable_is_unset(self, name):
        self.open()
        self.write()
        self.variables[name] = "sqlite:other.db"
        answer = self.set_up()
        advice, = [one["advice"] for one in answer["findings"] if one["name"] == "environment"]
        self.assertEqual(self.drain(" && ".join([advice, *answer["next"]])), self.written)

    def the_grants_of_setup_suffice_beside_anothers_store(self, table):
        self.open()
        self.create(table)
        self.use_new_account(self.table)
        self.write()
        self.do(*grants_of(self.set_up()["findings"]))
        init, relay = self.set_up()["next"]
        self.shell(init)
        self.assertEqual(self.drain(relay), self.written)

    def a_locked_table_is_called_a_lock(self, lock):
        self.open()
        self.write()
        self.option = "timeout=4s"
        with Session(self.url) as holder:
            holder.each("BEGIN", lock)
            said = self.shell(f"waybill list --store {shlex.quote(self.store())}", status=1).stderr
        self.assertRegex(said, "holds the lock|did not answer in time")  # A busy server may be late with its refusal.
        self.assertNotIn("TLS", said)
        self.assertEqual(self.drain(), self.written)

    def a_late_answer_is_no_fault_of_tls(self, option):
        self.open()
        self.write(1)
        self.sql("CREATE TRIGGER slow BEFORE UPDATE ON biz_outbox_event FOR EACH ROW DO GET_LOCK(DATABASE(), 3600)")
        self.option = f"timeout=1s&{option}"
        with Session(self.url) as holder:
            holder("DO GET_LOCK(DATABASE(), 0)")
            said = self.shell(f"waybill cancel E1 --store {shlex.quote(self.store())}", status=1).stderr
        self.assertIn("did not answer in time", said)
        self.assertNotIn("TLS", said)


def add_tests_of(kind):
    add_tests(Store, Store.doctor_cures, {name: fault for name, fault in FAULTS.items() if kind in fault.kinds})
    pairs = [("status", "text-key"), ("text-key", "no-status"), ("no-status", "status")]
    add_tests(Store, Store.setup_serves_a_second_table, {pair[1]: pair for pair in pairs})
    if kind not in MYSQL:
        add_tests(Store, Store.the_refusal_of_init_cures_a_lost_version, {"own": "own"})
    if kind == "sqlite":
        add_tests(Store, Store.a_variable_is_unset, {"store": "WAYBILL_STORE"})
        return
    add_tests(Store, Store.check_leads_to_the_grant_that_a_running_relay_lacks, {"update": "UPDATE"})
    add_tests(Store, Store.the_grants_of_doctor_suffice, {one: one for one in ("own", "jobs", "status", "no-status")})
    add_tests(Store, Store.the_grants_of_setup_suffice_beside_anothers_store, {"status": "status"})
    add_tests(Store, Store.a_locked_table_is_called_a_lock,
              {kind: "LOCK TABLE biz_outbox_event" + (" WRITE" if kind in MYSQL else "")})
    if kind in MYSQL:
        add_tests(Store, Store.a_late_answer_is_no_fault_of_tls, {kind: "tls=required"})


if __name__ == "__main__":
    Store.kind = sys.argv.pop(1)
    Store.server = None if Store.kind == "sqlite" else shared_server(Store.kind)
    add_tests_of(Store.kind)
    unittest.main()
