"""Connections that stay open and carry nothing more, as behind a firewall that has forgotten them."""

import contextlib
import select
import socket
import threading
import unittest
from urllib.parse import urlsplit

from case import SHORT_LEASE, Case
from servers import changed, sql, wait_until
from traffic import PADDING

# With these a relay gives up soon. One that does so for no other reason than a busy machine only connects again.
IMPATIENT = {"timeout": "1s", "connect_timeout": "2", "sslmode": "disable"}


class Proxy:
    """Passes bytes between clients and a server. A connection that is silent does not even pass its end on."""

    def __init__(self, stack, url):
        self.server = (urlsplit(url).hostname, urlsplit(url).port or 5432)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.host = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.sockets, self.partners = [self.listener], {}
        self.last_words = None  # The first connection that is to carry these bytes falls silent instead.
        self.lock, self.ended = threading.Lock(), threading.Event()
        thread = threading.Thread(target=self.work)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self.ended.set)

    def work(self):
        while not self.ended.is_set():
            with self.lock:
                watched = [self.listener, *self.partners]
            for source in select.select(watched, [], [], 0.02)[0]:
                with self.lock:
                    if source is self.listener:
                        self.accept()
                    elif source in self.partners:
                        self.pass_on(source)
        for each in self.sockets:
            each.close()

    def accept(self):
        client, server = self.listener.accept()[0], socket.create_connection(self.server)
        for each in (client, server):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets += [client, server]
        self.partners |= {client: server, server: client}

    def pass_on(self, source):
        sink = self.partners[source]
        with contextlib.suppress(OSError):
            if block := source.recv(1 << 20):
                if self.last_words and self.last_words in block:
                    self.last_words = None
                    del self.partners[source], self.partners[sink]
                else:
                    sink.sendall(block)
                return
        for each in (source, sink):
            del self.partners[each]
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def silence_all(self):
        """New connections work."""
        with self.lock:
            self.partners.clear()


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
            wait_until("a first delivery",
                       lambda relay=relay: relay.poll() is not None or (self.folder / "deliveries").stat().st_size)
            if relay.poll() is None or not tries_left:
                break
            self.relays.kill(relay)
        self.expect(range(10), repetitions=True)
        self.relays.await_settlement(self.direct)

    def test_an_idle_relay_connects_again(self):
        self.start_relay()
        self.proxy.silence_all()
        self.write(range(10, 20))
        self.expect(range(20), repetitions=True)

    def test_events_move_again_whose_claim_the_server_still_waits_to_finish(self):
        self.start_relay()
        self.proxy.last_words = PADDING.encode()
        self.write(range(10, 20))
        self.expect(range(20), repetitions=True)
        self.assertIsNone(self.proxy.last_words)

    def test_a_relay_stops_when_told_to(self):
        self.start_relay()
        self.proxy.silence_all()
        self.stop_relays()

    def test_a_host_that_never_answers_is_passed_over(self):
        mute = self.stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        hosts = [f"127.0.0.1:{mute.getsockname()[1]}", self.proxy.host]
        self.url = changed(self.url, hosts=hosts)
        self.start_relay()


if __name__ == "__main__":
    unittest.main()
