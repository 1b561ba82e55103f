"""What these tests share: somebody at a terminal, in an empty folder."""

import contextlib
import json
import os
import shlex
import socket
import tomllib
import unittest

from tests.support.testkit import (LOG_OPTIONS, TOOLS, WAYBILL, Receiver, Server, changed, eventually, new_folder, run,
                                   sql, unique_name)

__all__ = ["DEBEZIUM", "EVENT", "LOCAL_MESSAGES", "LOG_OPTIONS", "TOOLS", "WAYBILL", "Newcomer", "Receiver", "Server",
           "changed", "eventually", "new_folder", "run", "sql", "unique_name"]

EVENT = json.dumps({"event_no": "E1", "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "PAID",
                    "topic": "orders", "event_payload": {"cents": 5}})
LOCAL_MESSAGES = """(id BIGINT PRIMARY KEY, business_id VARCHAR(64) NOT NULL, message_type VARCHAR(64) NOT NULL,
    payload TEXT NOT NULL, status VARCHAR(16) NOT NULL DEFAULT 'PENDING', retry_count INT DEFAULT 0,
    create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
    update_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP)"""
DEBEZIUM = """(id VARCHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255) NOT NULL, aggregateid VARCHAR(255) NOT NULL,
    type VARCHAR(255) NOT NULL, payload TEXT)"""


class Newcomer(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder = new_folder(self.stack)
        self.variables = {name: value for name, value in os.environ.items() if not name.startswith("WAYBILL_")}

    def waybill(self, *words, **how):
        return run(WAYBILL, *words, **({"cwd": self.folder, "env": self.variables} | how))

    def refusal(self, *words, status=2):
        """Returns the message of a command that must fail."""
        return self.waybill(*words, status=status).stderr

    def set_up(self, store, to="stdout:?format=payload", *words):
        """Returns the answer of `waybill setup`, with its findings by name."""
        answer = json.loads(self.waybill("setup", "--store", store, "--to", to, "--json", *words).stdout)
        return answer | {"findings": {one["name"]: one for one in answer["findings"]}}

    def follow(self, command, *words, **how):
        """Runs a command that `setup` has printed."""
        return self.waybill(*shlex.split(command)[1:], *words, **how)

    def delivered(self, answer):
        """Runs the next two commands, and returns the payloads that they print."""
        init, relay = answer["next"]
        self.follow(init)
        return [json.loads(line) for line in self.follow(relay, "--drain").stdout.splitlines()]

    def settings(self, name="waybill.toml"):
        return tomllib.loads((self.folder / name).read_text())

    def files(self):
        return sorted(path.name for path in self.folder.iterdir())

    def closed_port(self):
        """Returns a port that is this test's own, and on which nothing listens."""
        held = self.stack.enter_context(socket.socket())
        held.bind(("127.0.0.1", 0))
        return held.getsockname()[1]
