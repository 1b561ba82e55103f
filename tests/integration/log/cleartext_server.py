"""A MySQL server that asks for the password itself, as Amazon RDS does for IAM. Our real servers lack such a plugin."""

import contextlib
import io
import socket
import socketserver
import ssl
import struct
import threading
from collections.abc import Iterator
from pathlib import Path

CLIENT_SSL = 0x800
# Long passwords, a database's name, protocol 4.1, TLS, secure connections, plugins, and answers of any length.
CAPABILITIES = 0x1 | 0x8 | 0x200 | CLIENT_SSL | 0x8000 | 0x80000 | 0x200000
GREETING = (b"\x0a8.0.40\0" + struct.pack("<I8sxHBHHB10x12sx", 1, b"s" * 8, CAPABILITIES & 0xffff, 45, 2,
                                          CAPABILITIES >> 16, 21, b"s" * 12) + b"mysql_native_password\0")


class Channel:
    def __init__(self, peer: socket.socket) -> None:
        self.peer, self.sequence = peer, 0

    def send(self, packet: bytes) -> None:
        self.peer.sendall(len(packet).to_bytes(3, "little") + bytes([self.sequence]) + packet)

    def receive(self) -> bytes:
        head = self.take(4)
        self.sequence = head[3] + 1
        return self.take(int.from_bytes(head[:3], "little"))

    def take(self, count: int) -> bytes:
        data = io.BytesIO()
        while data.tell() < count:
            if not data.write(self.peer.recv(count - data.tell())):
                raise ConnectionError
        return data.getvalue()


@contextlib.contextmanager
def cleartext_server(certificate: Path, key: Path, heard: list[str]) -> Iterator[int]:
    """Yields its port. It adds each password to `heard`, and then denies access."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)

    class Login(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
                channel = Channel(self.request)
                channel.send(GREETING)
                if int.from_bytes(channel.receive()[:4], "little") & CLIENT_SSL:
                    channel.peer = stack.enter_context(context.wrap_socket(self.request, server_side=True))
                    channel.receive()
                channel.send(b"\xfemysql_clear_password\0")
                heard.append(channel.receive().rstrip(b"\0").decode())
                channel.send(b"\xff" + struct.pack("<H", 1045) + b"#28000Access denied")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Login) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
