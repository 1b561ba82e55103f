"""frozen_test.py postgres|pgbouncer|mariadb|mysql9: a frozen relay loses its locks with its lease."""

import signal
import sys
import unittest
from contextlib import ExitStack

from tests.support.testkit import (NO_SYNC_OPTIONS, Events, Relays, Server, Session, changed, eventually, new_folder,
                                   unique_name, waybill)

LOCK_THE_GATE = "SELECT n FROM gate FOR UPDATE"


class Frozen(unittest.TestCase):
    """A trigger makes the relay's writes to one table lock a row, the gate. So the test can stop it right there."""

    def setUp(self):
        self.name = unique_name()
        server.sql(f"CREATE DATABASE {self.name}")
        self.url = changed(server.url, database=self.name)
        waybill("init", self.url)
        self.sql = self.enterContext(Session(self.url))
        self.sql.each("CREATE TABLE gate (n int)", "INSERT INTO gate VALUES (0)")
        self.events = Events()
        stack = self.enterContext(ExitStack())
        self.relays = Relays(stack, new_folder(stack), lambda line: self.events.parse_payload(line))

    def start(self, *flags):
        """The timeout is longer than the test's patience, so only the lease can end a transaction."""
        self.relays.start(changed(front.url, database=self.name, timeout="1h"), "--lease", "2s", *flags)

    def is_waiting(self):
        return server.sql(
            f"SELECT 1 FROM pg_stat_activity WHERE datname = '{self.name}' AND wait_event_type = 'Lock'" if is_postgres
            else f"SELECT 1 FROM information_schema.processlist WHERE db = '{self.name}' AND info LIKE 'UPDATE gate%'")

    def freeze_at(self, change, condition, provoke):
        if is_postgres:
            self.sql.each("CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS "
                          "'BEGIN UPDATE gate SET n = n + 1; RETURN NEW; END'",
                          f"CREATE TRIGGER pass BEFORE {change} FOR EACH ROW WHEN ({condition}) "
                          "EXECUTE FUNCTION pass()")
        else:
            self.sql(f"CREATE TRIGGER pass BEFORE {change} FOR EACH ROW IF {condition} THEN "
                     "UPDATE gate SET n = n + 1; END IF")
        self.sql.each("BEGIN", LOCK_THE_GATE)
        provoke()
        [relay] = self.relays.processes
        self.relays.wait_until("the relay to reach the gate", self.is_waiting)
        relay.send_signal(signal.SIGSTOP)
        self.sql("COMMIT")
        eventually(lambda: not self.is_waiting(), "the relay to pass the gate")
        eventually(lambda: self.sql(LOCK_THE_GATE + " SKIP LOCKED"), "the server to end the relay's transaction")
        relay.send_signal(signal.SIGCONT)

    def assert_goes_on(self, count):
        self.events.put(self.url, [count - 1])
        self.relays.await_count(count)
        self.relays.await_settlement(self.url)

    def test_delivery_continues_when_a_relay_freezes_during_a_claim(self):
        self.events.put(self.url, [0])
        self.freeze_at("UPDATE ON biz_outbox_event", "NEW.publish_status = 1", self.start)
        self.assert_goes_on(2)

    def test_delivery_continues_when_a_relay_freezes_during_a_claim_of_very_large_events(self):
        self.events = Events(payload='{"n":%d,"padding":"' + "x" * 900_000 + '"}')
        self.events.put(self.url, range(20))
        waybill("rules", self.url, "order=none")
        self.freeze_at("UPDATE ON biz_outbox_event", "NEW.publish_status = 1", lambda: self.start("--batch", "20"))
        self.assert_goes_on(21)

    def test_delivery_continues_when_a_relay_freezes_while_registering_itself(self):
        self.freeze_at("INSERT ON waybill_note", "NEW.name = 'relays'", self.start)
        self.assert_goes_on(1)

    def test_delivery_continues_when_a_relay_freezes_while_queueing_for_subscriptions(self):
        waybill("subscriptions", self.url, "add", "crm", "--to", "exec:true")
        self.events.put(self.url, [0])
        self.freeze_at("INSERT ON waybill_subscription_queue", "TRUE",
                       lambda: self.start("--allow-destination", "exec:true"))
        self.assert_goes_on(2)


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    is_postgres = kind in ("postgres", "pgbouncer")
    with ExitStack() as servers:
        server_kind = "postgres" if is_postgres else kind
        front = server = Server.of(servers, server_kind, *NO_SYNC_OPTIONS[server_kind]).start()
        if kind == "pgbouncer":
            front = Server.of(servers, "postgres").pool(server)
        unittest.main()
