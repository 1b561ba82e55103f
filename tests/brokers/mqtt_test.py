"""tools/broker-server python mqtt_test.py [Mqtt.test_...]: the contracts, and what only Mosquitto has."""

import unittest

import mqtt_peer
from contract import Contract


class Mqtt(Contract, unittest.TestCase):
    peer_class = mqtt_peer.Mqtt
    says_missing, says_wrong_password, says_forbidden = " subscribe", "login is refused", "Not authorized"

    def check_native(self, message):
        self.assertEqual(message.native["qos"], 1)

    def subscribe(self):
        self.consume(self.stage)


if __name__ == "__main__":
    unittest.main()
