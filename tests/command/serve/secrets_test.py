"""A token before a broker's host logs in and shows nowhere, and what weakens an option of security is named."""

import contextlib
import json
import re
import socket
import socketserver
import sqlite3
import subprocess
import threading
import unittest
import urllib.request
from pathlib import Path

from tests.support.testkit import PATIENCE, WAYBILL, eventually, new_folder, run, waybill
from tests.support.testkit.certificates import new_certificate

TOKEN = "s3cr3t"  # Nothing but its place tells it from a name.
EVENT = {"event_no": "E1", "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "PAID", "event_payload": {}}
SCHEMES = set(re.findall(r"\w+(?=://)", run(WAYBILL, "urls").stdout))


class NatsLogin(socketserver.StreamRequestHandler):
    """Plays a NATS server as far as the login, which it accepts if it has the server's `wanted` members."""

    def handle(self):
        with contextlib.suppress(OSError, ValueError):
            self.wfile.write(b'INFO {"auth_required":true,"headers":true,"max_payload":1048576}\r\n')
            login = json.loads(self.rfile.readline().removeprefix(b"CONNECT"))
            given = {name: login[name] for name in ("auth_token", "user") if name in login}
            answer = b"PONG\r\n" if given == self.server.wanted else b"-ERR 'Authorization Violation'\r\n"
            for line in self.rfile:
                if line.startswith(b"PING"):
                    self.wfile.write(answer)


class Secrets(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder = new_folder(self.stack)
        self.store = f"sqlite:{self.folder}/a.db"
        waybill("init", self.store)
        closed = self.enterContext(socket.socket())
        closed.bind(("127.0.0.1", 0))
        self.nobody = f"127.0.0.1:{closed.getsockname()[1]}"

    def need(self, *schemes):
        if not SCHEMES.issuperset(schemes):
            self.skipTest(f"the command was built without one of {schemes}")

    def said(self, verb, *words):
        done = waybill(verb, self.store, *words, status=None, cwd=self.folder)
        return done.stdout + done.stderr

    def notes(self, statement=None):
        with contextlib.closing(sqlite3.connect(self.folder / "a.db", timeout=PATIENCE)) as database, database:
            return database.execute(statement) if statement else "\n".join(database.iterdump())

    def test_a_token_in_a_broker_urls_user_part_is_masked_in_all_output_and_in_the_store(self):
        self.need("nats", "redis")
        urls = {"a": f"nats://{TOKEN}@{self.nobody}/a", "b": f"redis://{TOKEN}@{self.nobody},{self.nobody}/b",
                "c": f"redis://:{TOKEN}@{self.nobody}/c",
                "d": f"nats://{TOKEN}@{self.nobody},nats://{TOKEN}@{self.nobody}/d"}
        waybill("put", self.store, stdin="\n".join(
            json.dumps({**EVENT, "event_no": topic, "aggregate_id": topic, "topic": topic}) for topic in urls))
        routes = [word for topic, url in urls.items() for word in ("--to", f"MQ:{topic}={url}")]
        (self.folder / "a.toml").write_text(f'[[subscription]]\nname = "s"\nto = "{urls["a"]}"\n')
        log = self.folder / "log"
        words = ["--config", self.folder / "a.toml", "--listen", "0", "--from", urls["a"], *routes]
        errors = self.stack.enter_context(log.open("w"))
        relay = subprocess.Popen([WAYBILL, "relay", "--store", self.store, *words], stderr=errors)
        self.stack.callback(relay.wait)
        self.stack.callback(relay.kill)
        eventually(lambda: self.notes().count("down_since") >= len(urls), log.read_text)
        server = "http://127.0.0.1:" + re.search(r"on port (\d+)", log.read_text())[1]
        views = {verb: self.said(verb) for verb in ("stats", "check", "doctor")}
        for path in "/metrics", "/api/v1/stats":
            with urllib.request.urlopen(server + path, timeout=PATIENCE) as answer:
                views[path] = answer.read().decode()
        views |= {"log": log.read_text(), "store": self.notes(), "ps": Path(f"/proc/{relay.pid}/cmdline").read_text()}
        for name, text in views.items():
            self.assertNotIn(TOKEN, text, name)
            self.assertIn("nats://***", text, name)
        self.assertNotIn(TOKEN, self.said("setup", *routes, "-o", "new.toml") + (self.folder / "new.toml").read_text())
        self.assertIn(TOKEN, "".join(file.read_text() for file in self.folder.glob("*.env")))

    def test_a_url_error_does_not_reveal_the_token(self):
        for url in (f"tls://{TOKEN}@{self.nobody}/a", f"nats://{TOKEN}@{self.nobody}/a?nonsense=1",
                    f"nats://{TOKEN}@{self.nobody},nats://other@{self.nobody}/a", f"NATS://{TOKEN}@{self.nobody}/a",
                    f"kafka://{TOKEN}@{self.nobody}:x/a"):
            self.assertNotIn(TOKEN, waybill("relay", self.store, "--check", "--to", url, status=2).stderr)

    def test_a_token_that_an_earlier_release_stored_is_masked_and_its_route_stays_paused(self):
        self.need("nats")
        url = f"nats://{TOKEN}@{self.nobody}/a"
        waybill("relay", self.store, "--drain", "--to", f"MQ:old={url}")
        waybill("pause", self.store, url, "--reason", "repairs")
        [table] = set(re.findall(r'INSERT INTO "(\w+)".*nats://', self.notes()))
        self.notes(f"UPDATE {table} SET value = replace(value, '***', '{TOKEN}')")
        self.assertEqual(self.notes().count(TOKEN), 2)
        self.assertNotIn(TOKEN, self.said("stats") + self.said("stats", "--json") + self.said("check"))
        waybill("put", self.store, stdin=json.dumps({**EVENT, "topic": "new"}))
        self.said("relay", "--drain", "--to", f"MQ:new={url}")
        self.assertRegex(self.said("stats", "--json"), r'MQ:new=nats://\*\*\*@[^{]*(\{[^{]*)?repairs')

    def test_a_nats_login_without_a_password_is_tried_as_a_token_and_then_as_a_user(self):
        self.need("nats")
        server = self.enterContext(socketserver.ThreadingTCPServer(("127.0.0.1", 0), NatsLogin))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        url = f"nats://{TOKEN}@127.0.0.1:{server.server_address[1]}/a?connect_timeout=5m"
        for server.wanted, told in (({"auth_token": TOKEN}, "connected"), ({"user": TOKEN}, "connected"), ({}, "Auth")):
            self.assertIn(told, self.said("setup", "--to", url, "--force"))

    def test_a_setting_that_weakens_a_security_option_gets_a_warning(self):
        self.need("kafka", "https")
        certificate, key = new_certificate(self.folder, "shop")
        (self.folder / "kafka").write_text("# ssl.key.pem=x\n ssl.keystore.location = client.p12\n")
        kafka = f"kafka://{self.nobody}/a?tls=yes"
        mutual = f"{kafka}&client_cert_file={certificate}&client_key_file={key}"
        provider = f"kafka://id:{TOKEN}@{self.nobody}/a?tls=yes&sasl=oauthbearer&token_url="
        other = self.nobody.replace("127.0.0.1", "0.0.0.0")  # It is no loopback address, yet leads nowhere else.
        for url, told in ((f"{provider}http://{other}/token", "to token_url without encryption"),
                          (f"{provider}http://{self.nobody}/token", None), (f"{provider}https://{other}/token", None),
                          (f"{mutual}&librdkafka=client.id=a;ssl.certificate.pem=x", "ssl.certificate.pem, which"),
                          (f"{mutual}&librdkafka_file=kafka", "ssl.keystore.location, which is used"),
                          (f"{kafka}&librdkafka_file=kafka", None), (mutual, None),
                          (f"{kafka}&librdkafka=ssl.cipher.suites=ALL:%40SECLEVEL=0", "SECLEVEL=0"),
                          (f"{kafka}&ca_file={certificate}&verify=no", "accepts any certificate"),
                          (f"http://{self.nobody}/?ca_file={certificate}", "is not encrypted"),
                          (f"https://{self.nobody}/?ca_file={certificate}", None)):
            with self.subTest(url):
                (self.folder / "a.toml").write_text(f'[[route]]\nto = "{url}"\n')
                (self.folder / "a.toml").chmod(0o600)
                log = self.said("relay", "--check", "--to", url)
                findings = self.said("doctor", "--json", "-c", "a.toml")
                self.assertNotIn(TOKEN, log + findings)
                self.assertEqual('"security"' in findings, told is not None, findings)
                if told:
                    self.assertRegex(log, f"warning .*{told}")
                    self.assertIn(told, findings)


if __name__ == "__main__":
    unittest.main()
