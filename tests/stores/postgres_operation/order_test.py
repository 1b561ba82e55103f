"""Transactions that commit long after their INSERT, when higher ids have been delivered."""

import unittest

from tests.stores.postgres_operation.case import Case
from tests.support.testkit import sql, waybill

MANY = 21_000


class LateCommits(Case):
    def setUp(self):
        super().setUp()
        self.events.aggregates = 2

    def test_a_prepared_transaction_is_delivered_at_its_commit_and_not_after_its_rollback(self):
        self.url = self.server("server", "--max-prepared-transactions=2").start().url
        waybill("init", self.url)
        self.webhook.subscribe(self.url)
        self.relays.start(self.url, *self.webhook.flags)
        self.write_and_expect(range(1, 4, 2), before=[])  # An idle relay is the one that may ask to be notified.
        for name, number in (("kept", 0), ("undone", 100)):
            sql(self.url, f"BEGIN; {self.events.insert(range(number, number + 1))}; PREPARE TRANSACTION '{name}'")
        self.write_and_expect(range(5, 20, 2), before=[1, 3])
        sql(self.url, "ROLLBACK PREPARED 'undone'")
        sql(self.url, "COMMIT PREPARED 'kept'")
        self.write_and_expect(range(2, 20, 2), before=[0, *range(1, 20, 2)])

    def write_and_expect(self, numbers, before):
        sql(self.url, self.events.insert(numbers))
        self.expect([*before, *numbers], subscribed=True)
        self.relays.await_settlement(self.url)

    def test_an_event_committed_long_after_its_insert_is_delivered_before_its_aggregates_later_events(self):
        self.url = self.new_store()
        self.webhook.subscribe(self.url)
        self.relays.start(self.url, "--batch", "10", *self.webhook.flags)
        self.commit_late(first=0, others=50, subscribed=True)

    def test_a_late_commit_keeps_its_aggregates_order_with_write_once(self):
        self.url = self.new_store()
        self.relays.start(self.url, "--batch", "10", "--write-once")
        self.commit_late(first=0, others=50)

    def test_a_late_commit_keeps_its_aggregates_order_in_a_large_table_while_an_old_snapshot_is_open(self):
        """Scans then have lower bounds. The first late id is far below them, the later ones near."""
        self.url = self.new_store()
        report = self.session(self.url)
        report("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM biz_outbox_event")
        for _ in range(2):
            self.relays.start(self.url, "--batch", "500")
        first = self.commit_late(first=0, others=MANY)
        for others in (1, 30, 1000):
            first = self.commit_late(first, others)

    def commit_late(self, first, others, subscribed=False):
        """Event `first` is inserted before so many of the other aggregate, and committed after their delivery.

        Its successors become visible with it, so a relay that only looks ahead would deliver those first.
        Returns the next free even number.
        """
        earlier, end = set(self.relays.judge.seen), first + 2 * max(others, 4)
        late, odd, even = self.session(self.url), range(first + 1, first + 2 * others, 2), range(first, first + 8, 2)
        late(f"BEGIN; {self.events.insert(even[:1])}")
        sql(self.url, self.events.insert(odd))
        self.expect([*earlier, *odd], subscribed=subscribed)
        late(f"{self.events.insert(even[1:])}; COMMIT")
        self.expect([*earlier, *odd, *even], subscribed=subscribed)
        return end


if __name__ == "__main__":
    unittest.main()
