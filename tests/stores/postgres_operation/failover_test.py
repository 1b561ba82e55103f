"""A primary and its standby, both named in the store's URL. No relay is restarted."""

import unittest

from tests.stores.postgres_operation.case import SHORT_LEASE, Case
from tests.support.testkit import Writer, changed, sql, url_of_primary, waybill


class Failover(Case):
    def setUp(self):
        super().setUp()
        self.first = self.server("first").start()
        self.second = self.server("second").follow(self.first)
        self.url = url_of_primary(self.second, self.first)
        waybill("init", self.url)
        self.webhook.subscribe(self.url)

    def start_relay(self, url, *flags):
        self.relays.start(url, "--batch", "10", *SHORT_LEASE, *self.webhook.flags, *flags)

    def test_nothing_is_lost_when_a_synchronous_standby_is_promoted_under_load(self):
        self.first.require_standby()
        self.start_relay(self.url)
        self.start_relay(self.url, "--overlap")
        self.relays.await_start(self.url, 2)
        writer = Writer.inserting(self.stack, self.url, self.events, batch=2, allowed=400)
        self.relays.await_count(40)
        self.first.kill()
        self.second.promote()
        writer.finish()
        self.events.put(self.url, range(400, 420))
        self.expect(range(420), subscribed=True, repetitions=True)
        self.stop_relays()

    def test_an_idle_relay_follows_a_switchover_even_if_the_old_primary_keeps_its_connections_open(self):
        self.start_relay(self.url)
        self.deliver(range(20))
        self.first.stop()
        self.second.promote()
        self.first.follow(self.second)
        self.deliver(range(20, 40))
        self.second.set("default_transaction_read_only", "on")
        self.second.await_standby()
        self.first.promote()
        self.deliver(range(40, 60))
        self.stop_relays()

    def test_a_relay_finds_the_primary_among_hosts_without_being_told_to(self):
        self.first.await_standby()
        self.start_relay(changed(self.first.url, hosts=[self.second.host, self.first.host]))
        self.deliver(range(20))

    def test_events_whose_ids_are_reused_after_a_failover_to_a_lagging_standby_are_delivered(self):
        self.lose_the_last_commits()

    def test_write_once_delivers_events_whose_ids_are_reused_after_a_failover(self):
        self.lose_the_last_commits("--write-once")

    def lose_the_last_commits(self, *flags):
        self.start_relay(self.url, *flags)
        self.deliver(range(10))
        self.first.await_standby()
        self.second.stop()
        self.deliver(range(10, 110))
        self.first.kill()
        self.second.start().promote()
        self.deliver(range(110, 130))
        self.assertLess(sql(self.url, "SELECT max(id) FROM biz_outbox_event")[0][0], 110)
        self.stop_relays()

    def deliver(self, numbers):
        sql(self.url, self.events.insert(numbers))
        self.expect(range(numbers.stop), subscribed=True, repetitions=True)
        self.relays.await_settlement(self.url)


if __name__ == "__main__":
    unittest.main()
