"""A relay settles one batch and claims the next in one round trip."""

import unittest

from tests.stores.postgres_operation.case import Case
from tests.stores.postgres_operation.proxy import Proxy
from tests.support.testkit import PADDING, changed, sql, waybill


class RoundTrip(Case):
    def setUp(self):
        super().setUp()
        self.direct = self.new_store()
        self.proxy = Proxy(self.stack, self.direct)
        self.url = changed(self.direct, hosts=[self.proxy.host], sslmode="disable")

    def drain(self, *flags):
        return waybill("relay", self.url, "--to", "stdout:", "--drain", "--write-once=false",
                       *flags).stdout.splitlines()

    def test_acknowledging_a_batch_and_claiming_the_next_take_one_round_trip(self):
        for turn, order in enumerate(("none", "aggregate")):
            waybill("rules", self.direct, f"order={order}")
            sql(self.direct, self.events.insert(range(70 * turn, 70 * turn + 70)))
            self.proxy.answers.clear()
            self.assertEqual(len(self.drain("--batch", "7")), 70)
            with_events = [answer for answer in self.proxy.answers if PADDING.encode() in answer]
            self.assertEqual([b"UPDATE 7\0" in answer for answer in with_events], [False] + [True] * 9, order)

    def test_events_whose_claim_response_is_lost_are_delivered_without_waiting_for_the_lease_to_expire(self):
        # So short an answer leaves the server in one piece, after the commit.
        sql(self.direct, self.events.insert(range(3)))
        self.proxy.last_words, self.proxy.hangs_up = PADDING.encode(), True
        self.assertEqual(len(self.drain("--lease", "10m")), 3)
        self.assertIsNone(self.proxy.last_words)
        self.assertEqual(sql(self.direct, "SELECT publish_status, version, retry_count FROM biz_outbox_event"),
                         [(2, 1, 0)] * 3)


if __name__ == "__main__":
    unittest.main()
