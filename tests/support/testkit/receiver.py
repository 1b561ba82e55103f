"""An HTTP server on 127.0.0.1 that keeps what is posted to it."""

import base64
import contextlib
import hmac
import socket
import socketserver
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler


@dataclass(frozen=True)
class Request:
    number: int  # The first request of a receiver has the number 1.
    time: float  # The clock is time.monotonic().
    path: str
    headers: Message
    body: bytes
    connection: socket.socket

    def is_signed_by(self, secret):
        signed = f"{self.headers['webhook-id']}.{self.headers['webhook-timestamp']}.".encode() + self.body
        digest = hmac.digest(base64.b64decode(secret.removeprefix("whsec_")), signed, "sha256")
        return f"v1,{base64.b64encode(digest).decode()}" in self.headers["webhook-signature"].split()


@dataclass(frozen=True)
class Reply:
    status: int
    text: str = ""
    headers: dict = field(default_factory=dict)
    on_unread: Callable[[], None] | None = None  # The sender has hung up without reading the reply.


class Receiver(contextlib.AbstractContextManager):
    """Listens once the constructor returns, and replies with `status` and `text`, which a test may set.

    A function `answer(request)` decides instead, on the thread of the request's connection. It returns a status, a
    Reply, or None to close the connection without a word. `tls` is an ssl.SSLContext. With `keeps=False` the list
    `requests` stays empty, so that a long trial does not grow.
    """

    def __init__(self, answer=None, *, port=0, tls=None, keeps=True):
        self.requests, self.status, self.text = [], 200, "thanks"
        self._answer = answer or (lambda _: Reply(self.status, self.text))
        self._keeps, self._count, self._lock, self._is_closed = keeps, 0, threading.Lock(), False
        self._server = _Server(("127.0.0.1", port), _Handler)
        self._server.take = self._take
        if tls:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True, do_handshake_on_connect=False)
        self.port = self._server.server_address[1]
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self._thread = threading.Thread(target=self._accept, daemon=True)
        self._thread.start()

    def close(self):
        """Shutting the socket down wakes the thread at once, where serve_forever() would have to poll."""
        if not self._is_closed:
            self._is_closed = True
            self._server.socket.shutdown(socket.SHUT_RDWR)
            self._thread.join()
            self._server.server_close()

    def __exit__(self, *_):
        self.close()

    def _accept(self):
        while not self._is_closed:
            self._server.handle_request()

    def _take(self, path, headers, body, connection):
        with self._lock:
            self._count += 1
            request = Request(self._count, time.monotonic(), path, headers, body, connection)
            if self._keeps:
                self.requests.append(request)
        reply = self._answer(request)
        return Reply(reply) if isinstance(reply, int) else reply


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128  # A connection that finds the queue full is tried again only after a second.

    def handle_error(self, *arguments):
        """Senders are killed and give up in the middle of requests, so only other errors are shown."""
        if not isinstance(sys.exception(), OSError):
            super().handle_error(*arguments)


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True  # Otherwise each body waits 40 ms for the acknowledgement of its headers.
    on_unread = None  # The function is that of the last reply.

    def handle(self):
        """A socket that is closed with bytes unread, or gets some afterwards, resets the connection."""
        is_reset = True
        try:
            super().handle()
            is_reset = self.connection.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR) != 0
        finally:
            if is_reset and self.on_unread:
                self.on_unread()

    def do_POST(self):
        self.on_unread = None
        length = int(self.headers.get("Content-Length", 0))
        body = self.rfile.read(length)
        is_whole = "Content-Length" in self.headers and len(body) == length
        reply = self.server.take(self.path, self.headers, body, self.connection) if is_whole else None
        if reply is None:
            self.close_connection = True
            return
        self.on_unread = reply.on_unread
        text = b"" if reply.status == 204 else reply.text.encode()
        self.send_response(reply.status)
        for name, value in reply.headers.items():
            self.send_header(name, value)
        if reply.status != 204:
            self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass
