"""A new store for each test, and the command on it."""

import contextlib
import json
import os
import re
import subprocess
import unittest
import urllib.request

from tests.support.testkit import (  # noqa: F401
    PATIENCE, WAYBILL, Receiver, Reply, changed, eventually, new_folder, run, sql, unique_name, waybill)


def event(number, who, **more):
    return {"event_no": number, "aggregate_type": "USER", "aggregate_id": who, "event_type": "JOINED",
            "event_payload": {}, **more}


def fetch(url, body=None, method=None):
    """Returns the status and the text."""
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"Content-Type": "application/json"},
                                     method=method)
    try:
        answer = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=PATIENCE)
    except urllib.error.HTTPError as refusal:
        answer = refusal
    with answer:
        return answer.status, answer.read().decode()


class Case(unittest.TestCase):
    server = None  # Without one, the store is a SQLite file.

    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder = new_folder(self.stack)
        self.url = f"sqlite:{self.folder}/store.db"
        if self.server:
            name = unique_name()
            sql(self.server, f"CREATE DATABASE {name}")
            self.stack.callback(sql, self.server, f"DROP DATABASE {name}")
            self.url = changed(self.server, database=name)
        self.ask("init")

    def ask(self, verb, *words, **how):
        return waybill(verb, self.url, *words, cwd=self.folder, **how)

    def said(self, verb, *words):
        done = self.ask(verb, *words, status=None)
        return done.stdout + done.stderr

    def put(self, *events):
        self.ask("put", stdin="".join(json.dumps(one) + "\n" for one in events))

    def start(self, verb, *words, **variables):
        """Returns the process, its log and its address, once it listens."""
        log = self.folder / f"{unique_name()}.log"
        stream = self.stack.enter_context(log.open("w"))
        process = self.stack.enter_context(subprocess.Popen(
            [WAYBILL, verb, "--store", self.url, "--listen", "127.0.0.1:0", *words], cwd=self.folder, stdout=stream,
            stderr=stream, env={**os.environ, "no_proxy": "*", **variables}))
        self.stack.callback(process.terminate)

        def ports():
            return re.findall(r"(?:on port |listening on http://127.0.0.1:)(\d+)", log.read_text())

        eventually(ports, log.read_text)
        return process, log, f"http://127.0.0.1:{ports()[0]}"
