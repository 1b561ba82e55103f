"""message_ids_test.py sqlite|postgres|mariadb|mysql9: the id by which a broker drops duplicates.

It is the same for each accidental repeat, and new for a deliberate one. A stand-in for NATS shows every id that is
sent; tests/integration/brokers shows what real brokers do with them.
"""

import subprocess
import sys
import unittest
from contextlib import ExitStack

from tests.integration.brokers import scripted
from tests.stores.table_layouts.application import InDatabase
from tests.support.testkit import LOG_OPTIONS, NO_SYNC_OPTIONS, WAYBILL, Events, Server, eventually, run

CONFIRMED = '{"stream":"S","seq":1}'
REFUSED = '{"error":{"code":503}}'


class MessageIds(InDatabase):
    def setUp(self):
        super().setUp()
        self.broker = scripted.Nats(CONFIRMED).listen(self.stack)
        self.to = f"nats://{self.broker.address}/orders"
        self.words = ["--store", self.url, "--to", self.to]

    def run_relay(self, answer):
        """Runs a relay until the broker has given this answer to a message."""
        self.broker.answer, before = answer, len(self.broker.ids)
        with subprocess.Popen([WAYBILL, "relay", *self.config, *self.words], stderr=subprocess.DEVNULL) as relay:
            try:
                eventually(lambda: len(self.broker.ids) > before)
            finally:
                relay.terminate()

    def deliver(self):
        """One relay tries in vain, and the next one succeeds. All of their messages have one id, which is new."""
        earlier = list(self.broker.ids)
        self.run_relay(REFUSED)
        self.run_relay(CONFIRMED)
        ids = set(self.broker.ids[len(earlier):])
        self.assertEqual(len(ids), 1, ids)
        self.assertNotIn(ids.pop(), earlier)


class InStore(MessageIds):
    def deliver_thrice(self, ask_again):
        self.deliver()
        for _ in range(2):
            ask_again()
            self.deliver()

    def send_again(self, write_once):
        self.waybill("init")
        self.waybill("rules", f"write-once={write_once}")
        Events().put(self.url, [1])
        self.deliver_thrice(lambda: self.waybill("send", "--again", "E1"))

    def test_claimed_events(self):
        self.send_again("no")

    def test_write_once_gives_an_event_that_is_sent_again_a_new_message_id(self):
        self.send_again("yes")

    def test_a_replay_to_a_subscription_gets_a_new_message_id(self):
        self.waybill("init")
        self.waybill("subscriptions", "add", "billing", "--to", self.to)
        Events().put(self.url, [1])
        self.words[2] = "--allow-destination"
        self.deliver_thrice(lambda: self.waybill("replay", "billing", "--since", "1h"))

    def set_back(self, key, columns=""):
        time = {"postgres": "timestamptz", "sqlite": "TEXT"}.get(self.kind, "DATETIME(6)")
        self.sql(f"CREATE TABLE shop (id {key} PRIMARY KEY, body TEXT, state INT NOT NULL, sent {time})")
        self.configure(f'name = "shop"\ncolumns = {{event_payload = "body", publish_status = "state"{columns}}}\n'
                       "status = {pending = 0, succeeded = 1}")
        self.waybill("init")
        self.sql("INSERT INTO shop (id, body, state) VALUES ('1', '{}', 0)")
        self.deliver_thrice(lambda: self.sql("UPDATE shop SET state = 0"))
        self.sql("UPDATE shop SET state = 0")
        self.assertEqual([event["published_time"] for event in self.drain()], [None])

    def test_a_row_of_an_existing_table_that_is_reset_to_pending_gets_a_new_message_id(self):
        self.set_back("BIGINT")

    def test_a_row_with_a_text_key_that_is_reset_to_pending_gets_a_new_message_id(self):
        self.set_back("VARCHAR(36)")

    def test_a_row_with_a_sent_time_that_is_reset_to_pending_gets_a_new_message_id(self):
        self.set_back("BIGINT", ', published_time = "sent"')

    def test_a_failure_does_not_overwrite_the_not_null_sent_time_column(self):
        time, never = {"postgres": ("timestamp", "-infinity"), "sqlite": ("TEXT", "1970-01-01")}.get(
            self.kind, ("DATETIME", "1000-01-01"))
        self.sql(f"CREATE TABLE shop (id BIGINT PRIMARY KEY, body TEXT, state INT NOT NULL, sent {time} NOT NULL)")
        self.configure('name = "shop"\nstatus = {pending = 0, succeeded = 1, retrying = 2}\n'
                       'columns = {event_payload = "body", publish_status = "state", published_time = "sent"}')
        self.waybill("init")
        self.sql(f"INSERT INTO shop VALUES (1, '{{}}', 0, '{never}')")
        self.waybill("relay", "--drain", "--to", "exec:/bin/false")
        self.assertEqual(self.column(f"SELECT state FROM shop WHERE sent = '{never}'"), [2])


class FromLog(MessageIds):
    def has_saved_position_behind_table(self):
        lines = "".join(self.column("SELECT position FROM waybill_log_position")).splitlines()
        return any(line.startswith("at ") and line[3:] for line in lines) and "existing" not in lines

    def straight_through(self, section):
        self.sql("CREATE TABLE outboxevent (id VARCHAR(36) PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, "
                 "type TEXT, payload TEXT)")
        source = self.store("table=debezium")
        (self.folder / "waybill.toml").write_text(f'{section}\nto = "{self.to}"\n')
        self.words = ["--config", self.folder / "waybill.toml", "--store", "memory:", "--from", source]
        insert = "INSERT INTO outboxevent VALUES ('{}', 'order', '1', 'Paid', '{}')".format
        self.sql(insert("first", 0))
        with subprocess.Popen([WAYBILL, "relay", *self.words], stderr=subprocess.DEVNULL) as relay:
            try:
                eventually(lambda: self.broker.ids)
                # Until then a restart reads the table again, and its rows get new ids for lack of a create_time.
                eventually(self.has_saved_position_behind_table)
                self.broker.answer = REFUSED
                self.sql(insert("second", 1))
                eventually(lambda: len(self.broker.ids) > 1)
            finally:
                relay.terminate()
        # The second event is the first one in the next relay's store.
        self.broker.answer, before = CONFIRMED, len(self.broker.ids)
        run(WAYBILL, "relay", *self.words, "--drain")
        self.assertEqual(self.broker.ids[before:], [self.broker.ids[1]])
        self.sql("DELETE FROM outboxevent")
        self.sql(insert("second", 2))
        self.deliver()

    def test_a_route_from_a_log_keeps_a_message_id_across_restarts_and_changes_it_for_a_new_row(self):
        self.straight_through("[[route]]")

    def test_a_subscription_from_a_log_keeps_a_message_id_across_restarts_and_changes_it_for_a_new_row(self):
        self.straight_through('[[subscription]]\nname = "billing"')


if __name__ == "__main__":
    kind = InDatabase.kind = sys.argv.pop(1)
    with ExitStack() as stack:
        if kind != "sqlite":
            InDatabase.server = Server.of(stack, kind, *LOG_OPTIONS[kind], *NO_SYNC_OPTIONS[kind]).start().url
        unittest.main(defaultTest="InStore" if kind == "sqlite" else None)
