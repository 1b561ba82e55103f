"""`waybill serve` on a store of its own, and what one asks it."""

import http.client
import json
from dataclasses import dataclass
from urllib.parse import urlencode

from tests.command.serve import server
from tests.command.serve.server import PATIENCE, event, eventually  # noqa: F401

TOKENS = {role: f"{role}-token-of-the-test" for role in ("read", "ingest", "operate", "manage")}


@dataclass(frozen=True)
class Answer:
    status: int
    headers: dict
    text: str

    @property
    def json(self):
        return json.loads(self.text)


class World(server.World):
    port = None

    def lines(self, *words):
        return [json.loads(line) for line in self.waybill(*words, "--json").stdout.splitlines()]

    def serve(self, *words, tokens=False):
        """Requests go to this server from now on."""
        if tokens:
            lines = "".join(f"{role} the-{role}-one {token}\n" for role, token in TOKENS.items())
            (self.folder / "tokens").write_text(lines, encoding="utf-8")
            words = ("--tokens", "tokens", *words)
        self.port = server.Server(self, *words).port

    def ask(self, method, path, body=None, role=None, headers=None, **query):
        """`body`: text as it is, anything else as JSON."""
        given = dict(headers or {})
        if role:
            given["Authorization"] = f"Bearer {TOKENS[role]}"
        if body is not None and not isinstance(body, str):
            body = json.dumps(body)
            given.setdefault("Content-Type", "application/json")
        if query:
            path += "?" + urlencode(query, doseq=True)
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)
        try:
            connection.request(method, path, body.encode() if body is not None else None, given)
            response = connection.getresponse()
            return Answer(response.status, dict(response.headers), response.read().decode())
        finally:
            connection.close()

    def metrics(self):
        """Waits for the server's first count, without which the page says nothing about the store's events."""
        eventually(lambda: "waybill_store_counted_timestamp_seconds" in self.ask("GET", "/metrics").text)
        return self.ask("GET", "/metrics").text

    def get(self, path, **query):
        answer = self.ask("GET", "/api/v1/" + path, **query)
        if answer.status != 200:
            raise AssertionError(f"{path}: {answer.status} {answer.text}")
        return answer.json

    def post(self, path, body):
        answer = self.ask("POST", "/api/v1/" + path, body)
        if answer.status != 200:
            raise AssertionError(f"{path}: {answer.status} {answer.text}")
        return answer.json
