"""A network between a client and its server that can be watched and broken."""

import contextlib
import select
import socket
import threading
from urllib.parse import urlsplit


class Proxy:
    """Passes bytes between clients and a server. A connection that is silent does not even pass its end on."""

    def __init__(self, stack, url):
        self.server = (urlsplit(url).hostname, urlsplit(url).port or 5432)
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.host = f"127.0.0.1:{self.listener.getsockname()[1]}"
        self.sockets, self.partners = [self.listener], {}
        self.last_words = None  # The first connection that is to carry these bytes falls silent instead.
        self.hangs_up = False  # If this is set, that connection is closed.
        self.answers = []  # Each is all that a server has sent in one round trip.
        self.open_answers = {}  # by the socket to the server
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
        self.open_answers[server] = bytearray()
        self.partners |= {client: server, server: client}

    def pass_on(self, source):
        sink = self.partners[source]
        with contextlib.suppress(OSError):
            if block := source.recv(1 << 20):
                if not self.last_words or self.last_words not in block:
                    self.record(source, sink, block)
                    sink.sendall(block)
                    return
                self.last_words = None
                if not self.hangs_up:
                    del self.partners[source], self.partners[sink]
                    return
        for each in (source, sink):
            del self.partners[each]
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)

    def record(self, source, sink, block):
        if source in self.open_answers:
            self.open_answers[source] += block
        elif self.open_answers[sink]:
            self.answers.append(self.open_answers[sink])
            self.open_answers[sink] = bytearray()

    def silence_all(self):
        """New connections work."""
        with self.lock:
            self.partners.clear()
