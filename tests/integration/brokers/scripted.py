"""Stand-ins that speak just enough of each broker's protocol to give one answer. They need no package."""

import contextlib
import ctypes
import io
import json
import re
import socket
import socketserver
import struct
import threading
import time
from dataclasses import dataclass, field
from typing import Any, BinaryIO


class SlowSource(io.RawIOBase):
    """Reads at most 400 KB a second."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        count = self.connection.recv_into(buffer, min(len(buffer), 8000))
        time.sleep(count / 400_000)
        return count


class Scripted:
    """Listens on a free port of the loopback address until the stack ends."""

    _at_first: dict[str, Any] | None = None
    _is_slow = False

    def on_a_slow_link(self) -> Any:
        self._is_slow = True
        return self

    def at_first(self, **fields: Any) -> Any:
        """The first message is answered as if the fields had these values."""
        self._at_first = fields
        return self

    def now(self, name: str) -> Any:
        return (self._at_first or {}).pop(name, getattr(self, name))

    def listen(self, stack: contextlib.ExitStack) -> Any:
        talk, is_slow = self.talk, self._is_slow

        class Handler(socketserver.StreamRequestHandler):
            def handle(self) -> None:
                with contextlib.suppress(OSError, struct.error, ValueError, IndexError):  # The client has left.
                    talk(io.BufferedReader(SlowSource(self.connection)) if is_slow else self.rfile, self.wfile)

        server = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler))
        if is_slow:  # Otherwise the kernel would acknowledge a whole message before any of it is read.
            server.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
            server.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1000)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        stack.callback(server.shutdown)
        self.address = f"127.0.0.1:{server.server_address[1]}"
        return self

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        raise NotImplementedError


def resp(value: Any) -> bytes:
    if isinstance(value, int):
        return b":%d\r\n" % value
    if isinstance(value, list):
        return b"*%d\r\n" % len(value) + b"".join(map(resp, value))
    return f"{value}\r\n".encode() if value.startswith("-") else f"${len(value)}\r\n{value}\r\n".encode()


@dataclass
class Redis(Scripted):
    role: str = "master"
    replicas: int = 0
    confirming: int | None = None  # So many replicas get the entries; by default all.
    lag: int = 0  # of the first replica
    entries: int = 0  # So many have come.
    syncs: int = 0
    sentinels: int = 0
    history: str = "first"
    parent: str = "0"
    policy: str = "noeviction"
    appendonly: int = 1
    appendfsync: str = "always"
    entry: str = "1-0"  # the answer to XADD
    login: list[str] = field(default_factory=list)
    forbidden: tuple[str, ...] = ()
    after_xadd: dict[str, Any] = field(default_factory=dict)  # These fields change with the first entry.

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        logged_in, has_written = not self.login, False
        while True:
            verb, *words = (source.read(int(source.readline()[1:]) + 2)[:-2].decode()
                            for _ in range(int(source.readline()[1:])))
            logged_in |= verb == "AUTH" and words == self.login
            has_written |= verb == "XADD"
            sink.write(resp(self.answer(verb, words, has_written) if logged_in else "-WRONGPASS"))

    def answer(self, verb: str, words: list[str], has_written: bool) -> Any:
        if verb in self.forbidden:
            return "-NOPERM"
        if verb == "XADD":
            vars(self).update(self.after_xadd)
            self.entries += 1
            return self.now("entry")
        if verb == "WAIT":
            count = self.confirming if has_written and self.confirming is not None else self.replicas
            time.sleep(0.05 * (count < int(words[0])))
            return count
        if words == ["stats"]:
            return f"sync_full:{self.syncs}\r\n"
        info = {"role": self.role, "connected_slaves": self.replicas, "repl_backlog_active": int(self.syncs > 0),
                "master_replid": self.history, "master_replid2": self.parent, "maxmemory_policy": self.policy,
                "aof_enabled": self.appendonly}
        role = self.role.replace("slave", "replica")  # HELLO and INFO have different words for it.
        return {"AUTH": "OK", "HELLO": ["role", role], "PUBSUB": ["hello", self.sentinels],
                "CONFIG": ["appendfsync", self.appendfsync],
                "INFO": "".join(f"{name}:{value}\r\n" for name, value in info.items())
                + "".join(f"slave{at}:port=1,state=online,lag={0 if at else self.lag}\r\n"
                          for at in range(self.replicas))}[verb]


@dataclass
class Nats(Scripted):
    answer: str  # to every request
    ids: list[bytes] = field(default_factory=list)  # of the messages that have come

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        sink.write(b'INFO {"server_id":"s","version":"2.9.0","proto":1,"headers":true,"max_payload":1000000}\r\n')
        while True:
            verb, *words = source.readline().decode().split()
            if verb == "PING":
                sink.write(b"PONG\r\n")
            elif verb == "SUB":
                subscription = words[-1]
            elif verb in ("PUB", "HPUB"):
                lines = source.read(int(words[-1]) + 2).splitlines()
                answer = self.now("answer")
                self.ids += [line for line in lines if line.startswith(b"Nats-Msg-Id:")]
                sink.write(f"MSG {words[1]} {subscription} {len(answer)}\r\n{answer}\r\n".encode())


@dataclass
class Mqtt(Scripted):
    code: int | None  # of PUBACK; None hangs up in its place

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        while True:
            kind, size, shift = source.read(1)[0], 0, 0
            while (byte := source.read(1)[0]) >= 128:
                size, shift = size | (byte - 128) << shift, shift + 7
            packet = source.read(size | byte << shift)
            if kind >> 4 == 1:
                sink.write(b"\x20\x03\0\0\0")
            elif kind >> 4 == 3 and (code := self.now("code")) is not None:
                number = 2 + int.from_bytes(packet[:2], "big")
                sink.write(b"\x40\x03" + packet[number:number + 2] + bytes([code]))
            else:
                return


@dataclass
class Amqp(Scripted):
    outcome: str  # ack, nack, unroutable, `other` for the ack of another message, or `alarm` until it is changed
    is_persistent: bool = False
    connections: int = 0

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        def send(kind: int, payload: bytes) -> None:
            sink.write(struct.pack(">BHI", kind, channel, len(payload)) + payload + b"\xce")

        def method(group: int, number: int, fields: bytes = b"") -> None:
            send(1, struct.pack(">HH", group, number) + fields)

        channel, confirms, tag = 0, False, 0
        source.read(8)
        self.connections += 1
        method(10, 10, b"\0\x09\0\0\0\0" + b"\0\0\0\5PLAIN" + b"\0\0\0\5en_US")
        answers = {(10, 11): (10, 30, struct.pack(">HIH", 10, 131072, 0)), (10, 40): (10, 41, b"\0"),
                   (10, 50): (10, 51), (20, 10): (20, 11, bytes(4)), (85, 10): (85, 11)}
        while True:
            kind, channel, size = struct.unpack(">BHI", source.read(7))
            payload = source.read(size + 1)[:-1]
            name = struct.unpack(">HH", payload[:4]) if kind == 1 else None
            confirms |= name == (85, 10)
            if name in answers:
                method(*answers[name])
            elif name == (60, 40):
                is_mandatory = payload[-1] & 1
            elif kind == 2:
                header = payload
                table = 15 + header[14]  # The delivery mode follows the content type and the headers.
                self.is_persistent = header[table + 4 + int.from_bytes(header[table:table + 4], "big")] == 2
            elif kind == 3 and confirms:
                if self.outcome == "unroutable" and is_mandatory:
                    method(60, 50, b"\x01\x38\0\0\0")
                    send(2, header)
                    send(3, payload)
                if self.outcome == "alarm":
                    sink.write(b"\1\0\0\0\0\0\x0b\0\x0a\0\x3c\6memory\xce")  # connection.blocked
                    while self.outcome == "alarm":
                        time.sleep(0.01)
                tag += 1 + (self.outcome == "other")
                method(60, 120 if self.now("outcome") == "nack" else 80, struct.pack(">QB", tag, 0))
                if self.outcome == "other":
                    return


@dataclass
class Rocketmq(Scripted):
    """It is name server and broker in one."""

    code: int = 0
    config: str = ""
    was_asked_to_wait: bool = False

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        route = json.dumps({"brokerDatas": [{"brokerName": "a", "brokerAddrs": {"0": self.address}}],
                            "queueDatas": [{"brokerName": "a", "perm": 6, "writeQueueNums": 1}]})
        while True:
            frame = source.read(*struct.unpack(">I", source.read(4)))
            operation, request = struct.unpack(">4xH3xI", frame[:13])
            self.was_asked_to_wait |= b"WAIT\1true" in frame
            body = {105: route, 26: self.config}.get(operation, "").encode()
            code = self.now("code") if operation == 310 else 0
            header = json.dumps({"code": code, "opaque": request, "flag": 1}).encode()
            sink.write(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)


@dataclass
class Aws(Scripted):
    answer: str  # @ stands for the id of the first entry
    status: int | None = 200  # None hangs up

    def talk(self, source: BinaryIO, sink: BinaryIO) -> None:
        lines = []
        while line := source.readline().strip().lower():
            lines.append(line.partition(b":"))
        body = source.read(sum(int(value) for name, _, value in lines if name == b"content-length"))
        entry = re.search(r'(?:"Id":"|\.Id=)(\d+)', body.decode())
        if entry and (status := self.now("status")):
            answer = self.now("answer").replace("@", entry[1])
            sink.write(f"HTTP/1.1 {status} X\r\nConnection: close\r\n\r\n{answer}".encode())


@dataclass
class Kafka:
    """librdkafka's own mock cluster."""

    error: int  # It answers Produce requests so.
    times: int = 1000

    def listen(self, stack: contextlib.ExitStack) -> "Kafka":
        library, pointer = ctypes.CDLL("librdkafka.so.1"), ctypes.c_void_p
        library.rd_kafka_conf_new.restype = library.rd_kafka_new.restype = pointer
        library.rd_kafka_mock_cluster_new.restype = pointer
        library.rd_kafka_mock_cluster_bootstraps.restype = ctypes.c_char_p
        settings = pointer(library.rd_kafka_conf_new())
        library.rd_kafka_conf_set(settings, b"log_level", b"0", None, ctypes.c_size_t(0))
        client = pointer(library.rd_kafka_new(0, settings, None, ctypes.c_size_t(0)))
        stack.callback(library.rd_kafka_destroy, client)
        cluster = pointer(library.rd_kafka_mock_cluster_new(client, 1))
        stack.callback(library.rd_kafka_mock_cluster_destroy, cluster)
        library.rd_kafka_mock_topic_create(cluster, b"orders", 1, 1)
        errors = (ctypes.c_int * self.times)(*[self.error] * self.times)
        library.rd_kafka_mock_push_request_errors_array(cluster, 0, ctypes.c_size_t(len(errors)), errors)
        self.address = library.rd_kafka_mock_cluster_bootstraps(cluster).decode()
        return self
