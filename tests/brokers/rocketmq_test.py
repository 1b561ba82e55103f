"""tools/broker-server python rocketmq_test.py [Rocketmq.test_...]: the contracts, and what only RocketMQ has."""

import unittest

import rocketmq_peer
from contract import Contract, Partitioned


class Rocketmq(Contract, Partitioned, unittest.TestCase):
    peer_class = rocketmq_peer.Rocketmq
    says_missing, says_wrong_password, says_forbidden = "no such topic", "signature", "has no permission"

    def check_native(self, message):
        self.assertEqual([message.headers[name] for name in ("TAGS", "KEYS")], ["eu", "E1"])

    def test_headers_do_not_steer_the_broker(self):
        self.put([1], routing_key="eu", event_headers={"DELAY": "18", "TAGS": "other"})
        self.put([2], routing_key="eu\x02DELAY\x0118")
        relay = self.relay()
        self.stage.wait(lambda: self.stage.count("fail_reason LIKE '%U+0001%'"))
        self.finish(relay, but=1)
        self.check_native(*self.audit())


if __name__ == "__main__":
    unittest.main()
