"""tools/broker-server python amqp_test.py [Amqp.test_...]: the contracts, and what only RabbitMQ has."""

import unittest

import amqp_peer
from contract import Bounded, Contract


class Amqp(Contract, Bounded, unittest.TestCase):
    peer_class = amqp_peer.Amqp
    says_missing, says_wrong_password, says_forbidden = "no exchange", "Login was refused", "access to exchange"
    says_full = "full"

    def check_native(self, message):
        self.assertEqual([message.native[name] for name in ("routing_key", "message_id", "type", "delivery_mode")],
                         ["eu", "E1", "ORDER_PAID", 2])

    def test_what_no_queue_takes_is_not_delivered(self):
        with self.peer.channel() as channel:
            channel.queue_delete(self.topic)
        self.is_refused("no queue")

    def test_an_alarm_is_waited_for(self):
        self.put(range(16), aggregates=8, event_payload="x" * 500_000)
        self.peer.limit_memory(0.0)
        try:
            self.stage.wait(lambda: "memory resource limit alarm set" in (self.peer.folder / "log").read_text())
            relay = self.relay(timeout="2s")
            self.says("low on memory")
        finally:
            self.peer.limit_memory(0.4)
        self.finish(relay)
        self.audit(may_repeat=True)


if __name__ == "__main__":
    unittest.main()
