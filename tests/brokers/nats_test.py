"""tools/broker-server python nats_test.py [Nats.test_...]: the contracts, and what only NATS has."""

import unittest

import nats_peer
from contract import Bounded, Contract


class Nats(Contract, Bounded, unittest.TestCase):
    peer_class = nats_peer.Nats
    says_missing, says_wrong_password, says_forbidden = "no .*stream", "Auth", "Permissions Violation"
    says_full = "maximum messages"
    repeats = False

    def tearDown(self):
        self.peer.demand_tls(False)

    def check_native(self, message):
        self.assertRegex(message.headers["Nats-Msg-Id"], "^E1~.")


if __name__ == "__main__":
    unittest.main()
