"""Connections that stay open and carry nothing more, as behind a firewall that has forgotten them."""

import socket
import unittest

from tests.stores.postgres_operation.case import SHORT_LEASE, Case
from tests.stores.postgres_operation.proxy import Proxy
from tests.support.testkit import PADDING, changed, eventually, sql

# With these a relay gives up soon. One that does so for no other reason than a busy machine only connects again.
IMPATIENT = {"timeout": "1s", "connect_timeout": "2", "sslmode": "disable"}


class Silence(Case):
    def setUp(self):
        super().setUp()
        self.direct = self.new_store()
        self.proxy = Proxy(self.stack, self.direct)
        self.url = changed(self.direct, hosts=[self.proxy.host], **IMPATIENT)

    def write(self, numbers):
        sql(self.direct, self.events.insert(numbers))

    def start_relay(self):
        """Returns when it is idle. On a busy machine a timeout may end a relay at its start, so it gets five tries."""
        self.write(range(10))
        for tries_left in reversed(range(5)):
            self.relays.start(self.url, *SHORT_LEASE)
            relay, = self.relays.processes
            eventually(lambda relay=relay: relay.poll() is not None or self.relays.deliveries.stat().st_size,
                       "a first delivery")
            if relay.poll() is None or not tries_left:
                break
            self.relays.kill(relay)
        self.expect(range(10), repetitions=True)
        self.relays.await_settlement(self.direct)

    def test_an_idle_relay_reconnects_when_its_connections_go_silent(self):
        self.start_relay()
        self.proxy.silence_all()
        self.write(range(10, 20))
        self.expect(range(20), repetitions=True)

    def test_events_are_delivered_after_the_connection_goes_silent_during_their_claim(self):
        self.start_relay()
        self.proxy.last_words = PADDING.encode()
        self.write(range(10, 20))
        self.expect(range(20), repetitions=True)
        self.assertIsNone(self.proxy.last_words)

    def test_a_relay_can_be_stopped_while_its_database_is_silent(self):
        self.start_relay()
        self.proxy.silence_all()
        self.stop_relays()

    def test_a_relay_connects_to_the_second_host_when_the_first_never_answers(self):
        mute = self.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        hosts = [f"127.0.0.1:{mute.getsockname()[1]}", self.proxy.host]
        self.url = changed(self.url, hosts=hosts)
        self.start_relay()


if __name__ == "__main__":
    unittest.main()
