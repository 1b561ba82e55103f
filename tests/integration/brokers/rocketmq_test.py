"""tools/broker-server python rocketmq_test.py [Rocketmq.test_...]: the contracts, and what only RocketMQ has."""

import unittest

from tests.integration.brokers import rocketmq_peer
from tests.integration.brokers.contract import Contract, Grouped, Partitioned
from tests.integration.brokers.peer import Message
from tests.integration.brokers.source_contract import SourceContract


class Rocketmq(Contract, Grouped, Partitioned, SourceContract, unittest.TestCase):
    peer_class = rocketmq_peer.Rocketmq
    logs_in = False
    says_missing, says_wrong_password, says_forbidden = "no such topic", "signature", "has no permission"
    uncertified_name = "other.localhost"  # libcurl rewrites 127.1 to 127.0.0.1, and resolves this name by itself.
    says_source_missing, takes_empty_bodies = says_missing, False

    def check_native(self, message):
        self.assertEqual([message.headers[name] for name in ("TAGS", "KEYS")], ["eu", "E1"])

    def test_event_headers_cannot_set_the_brokers_delay_or_tags(self):
        self.put([1], routing_key="eu", event_headers={"DELAY": "18", "TAGS": "other"})
        self.put([2], routing_key="eu\x02DELAY\x0118")
        relay = self.relay()
        self.stage.wait(lambda: self.stage.count("fail_reason LIKE '%U+0001%'"))
        self.finish(relay, but=1)
        self.check_native(*self.audit())

    def test_a_senders_property_in_capitals_is_consumed_and_the_brokers_own_are_not(self):
        self.peer.write(self.topic, [Message({"TENANT_ID": "7"}, b"1")])
        self.consume(self.stage, accept="any")
        self.assertEqual(self.stage.rows("event_headers"), [('{"TENANT_ID":"7"}',)])

    def test_the_sharding_key_is_the_aggregate(self):
        self.peer.write(self.topic, [Message({"__SHARDINGKEY": "order-7"}, b"1")])
        self.consume(self.stage, accept="any")
        self.assertEqual(self.stage.rows("aggregate_id"), [("order-7",)])


if __name__ == "__main__":
    unittest.main()
