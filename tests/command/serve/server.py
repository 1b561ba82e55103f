"""`waybill serve` with its neighbours: relays, subscribers, MySQL. The folder they live in is that of
tests/integration/interop."""

import contextlib
import http.client
import json
import os
import re
import socket
import threading
from urllib.parse import urlsplit

from tests.integration.interop.world import WAYBILL, ConnectProxy, World, event, free_port, stop  # noqa: F401
from tests.project.readme.shops import Shop  # noqa: F401
from tests.support.testkit import PATIENCE, Receiver, Reply, eventually, rounds  # noqa: F401

PATH = "/api/v1/events"
JSON = "application/json"


def mysql_servers():
    urls = os.environ.get("WAYBILL_TEST_MYSQL", "").split()
    if not urls:
        raise AssertionError("WAYBILL_TEST_MYSQL names no server; `tools/test` starts two and sets it")
    return urls


class Server:
    """Listens on 127.0.0.1 once the constructor returns."""

    def __init__(self, world, *words, store="sqlite:events.db", port=0):
        self.log = world.folder / "serve.log"
        with self.log.open("w") as stream:
            self.process = world.start(WAYBILL, "serve", "--store", store, "--listen", port, *words, stderr=stream)
        listening = lambda: re.findall(r"listening on (\w+://[^\s\"]+)", self.log.read_text())
        eventually(lambda: listening() or self.process.poll() is not None)
        if not listening():
            raise AssertionError(f"waybill serve ended: {self.log.read_text()}")
        self.url = listening()[0]
        self.port = urlsplit(self.url).port

    def connect(self):
        return http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)

    def post(self, body, content_type=JSON, connection=None, **headers):
        """Status and the answer, read as JSON where it is JSON; its headers are kept in `headers`."""
        if connection is None:
            with contextlib.closing(self.connect()) as own:
                return self.post(body, content_type, own, **headers)
        fields = {name.replace("_", "-"): value for name, value in headers.items()}
        if content_type:
            fields["Content-Type"] = content_type
        connection.request("POST", PATH, body if isinstance(body, (bytes, str)) else json.dumps(body), fields)
        answer = connection.getresponse()
        self.headers = answer.headers
        text = answer.read().decode()
        return answer.status, json.loads(text) if answer.headers["Content-Type"] == JSON else text


class Line:
    """A connection to a server of this machine that can be cut, and joined again.

    `sizes` has the length of each piece that it has carried, in either direction.
    """

    def __init__(self, port):
        self.target, self.ends, self.is_cut, self.sizes = port, [], False, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                if self.is_cut:
                    client.close()
                    continue
                server = socket.create_connection(("127.0.0.1", self.target))
                self.ends += [client, server]
                for ways in ((client, server), (server, client)):
                    threading.Thread(target=ConnectProxy.copy, args=(*ways, self.sizes.append), daemon=True).start()

    def cut(self):
        self.is_cut = True
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def join(self):
        self.is_cut = False

    def close(self):
        self.cut()
        for end in (self.listener, *self.ends):
            end.close()
