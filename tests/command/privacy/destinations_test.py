"""A password goes only to a known server, a customer gives only an address, and a route's name has no path."""

import contextlib
import json
import socketserver
import ssl
import struct
import threading
import unittest

from tests.command.privacy.case import Case, Receiver, event, eventually, fetch, sql
from tests.support.testkit.certificates import new_certificate

CLEARTEXT, MD5 = b"R" + struct.pack("!II", 8, 3), b"R" + struct.pack("!II", 12, 5) + b"salt"


class FalsePostgres(socketserver.BaseRequestHandler):
    """Sends each of its server's `requests`, and keeps the answers."""

    def handle(self):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            peer = self.request
            while len(opening := peer.recv(4096)) == 8:
                has_tls = self.server.tls and opening[4:] == struct.pack("!I", 80877103)
                peer.sendall(b"S" if has_tls else b"N")
                if has_tls:
                    peer = stack.enter_context(self.server.tls.wrap_socket(peer, server_side=True))
            for request in self.server.requests:
                peer.sendall(request)
                self.server.heard += peer.recv(4096)


class Passwords(Case):
    def test_postgres_gets_the_password_itself_only_if_it_is_verified_or_the_url_allows_it(self):
        certificate, key = new_certificate(self.folder, "localhost")
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        server = self.stack.enter_context(socketserver.TCPServer(("127.0.0.1", 0), FalsePostgres))
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.stack.callback(server.shutdown)
        for server.tls, server.requests, options, is_sent in (
                (None, [CLEARTEXT], "", False), (tls, [CLEARTEXT], "", False),
                (tls, [CLEARTEXT], "&sslmode=require", False), (None, [MD5, CLEARTEXT], "", False),
                (tls, [MD5 + CLEARTEXT, b""], "", False), (None, [CLEARTEXT], "&cleartext=yes", True),
                (tls, [CLEARTEXT], f"&sslmode=verify-full&sslrootcert={certificate}", True)):
            with self.subTest(tls=bool(server.tls), requests=server.requests, options=options):
                server.heard = b""
                self.url = f"postgres://ann:hunter2@localhost:{server.server_address[1]}/a?hostaddr=127.0.0.1{options}"
                self.assertEqual("cleartext=yes" in self.said("stats").split("?")[-1], not is_sent)
                self.assertEqual(b"hunter2" in server.heard, is_sent)

    def test_a_broker_beyond_loopback_gets_a_password_in_clear_text_only_if_the_url_says_so(self):
        # The address 0.0.0.0 is no loopback address, yet leads nowhere else.
        for url, is_refused in (
                ("redis://pw@0.0.0.0:1/s", True), ("nats://pw@127.0.0.1:1,0.0.0.0:1/s", True),
                ("amqp://ann:pw@0.0.0.0:1/", True), ("mqtt://ann@0.0.0.0:1/t?password_command=true", True),
                ("kafka://ann:pw@0.0.0.0:1/t", True), ("kafka://ann:pw@0.0.0.0:1/t?sasl=scram-sha-256", False),
                ("redis://pw@0.0.0.0:1/s?tls=no", False), ("amqps://ann:pw@0.0.0.0:1/", False),
                ("mqtt://ann@0.0.0.0:1/t", False), ("redis://pw@127.0.0.2:1/s", False)):
            said = self.said("relay", "--check", "--to", url)
            if "this build knows" not in said:
                self.assertEqual("in clear text" in said, is_refused, f"{url}: {said}")


class Addresses(Case):
    def setUp(self):
        super().setUp()
        self.receiver = self.stack.enter_context(Receiver())
        self.allowed = "--allow-destination", self.receiver.url
        self.api = self.start("serve", *self.allowed, "--allow-destination", "*")[2] + "/api/v1/subscriptions"

    def save(self, status, name=None, **fields):
        got, text = fetch(f"{self.api}/{name}", fields, "PATCH") if name else fetch(self.api, {"name": "a", **fields})
        self.assertEqual(got, status, text)
        return json.loads(text)

    def deliver(self, *events):
        self.put(*events)
        self.ask("relay", "--drain", "--to", "subscriptions:", *self.allowed)
        return self.receiver.requests[-1]

    def test_a_query_arrives_as_it_is_and_changes_no_option(self):
        self.save(201, to=self.receiver.url, fields="total", options="method=PUT&timeout=5s")
        self.save(200, "a", options="timeout=5s")
        for at, (query, sent) in enumerate((
                ("code=a%26b%20c&x&x=2&y=a+b", None), ("a={1}#top", "a=%7B1%7D"), ("fields=total,card", None),
                ("template={{payload}}", "template=%7B%7Bpayload%7D%7D"), ("mode=batch&concurrency=64", None))):
            to = f"{self.receiver.url}/in?{query}"
            if at < 2:
                saved = self.save(200, "a", to=to)
            else:
                self.assertIn("options", str(self.save(400, "a", to=to)))
                saved = self.save(200, "a", to=to, options="timeout=5s")
            self.assertEqual((saved["to"], saved["options"]), (f"{self.receiver.url}/in?***", "timeout=5s"))
            request = self.deliver(event(f"E{at}", "ada", event_payload={"total": 5, "card": "4111"}))
            self.assertEqual((request.path, request.body), (f"/in?{sent or query}", b'{"total":5}'))
        self.save(400, "a", options="fields=card")

    def test_an_exact_condition_has_no_wildcards_and_one_that_matches_nothing_is_refused(self):
        for where in ("", "payload.a = 1", "payload.a==1", "payload.a!=1", "payload.a=1, headers.b=2",
                      ["payload.a=1", "payload.a=2"]):
            self.assertIn("where: ", str(self.save(400, to=self.receiver.url, where=where)))
        saved = self.save(201, to=self.receiver.url, where=["exact:headers.tenant=a*"])
        self.assertEqual(saved["where"], ["exact:headers.tenant=a*"])
        self.deliver(*(event(name, name, event_headers={"tenant": name}) for name in ("acme", "a*", "a")))
        self.assertEqual([request.headers["ce-id"] for request in self.receiver.requests], ["a*"])

    def test_a_star_allows_no_plain_http(self):
        self.save(400, to="http://shop.example/in")
        self.save(201, to="https://shop.example/in")

    def test_a_move_to_another_server_needs_the_credentials_anew(self):
        self.save(201, to=self.receiver.url, bearer_token="a", header=["X-Key: b"])
        self.assertIn("header: ", str(self.save(400, "a", to="https://shop.example/in", bearer_token="c")))
        self.assertEqual(self.save(200, "a", to="https://shop.example/in", bearer_token="c", header=None)["header"], [])


class Names(Case):
    def setUp(self):
        super().setUp()
        self.receiver = self.stack.enter_context(Receiver())

    def drain(self, **paths):
        """Returns the paths at which an event of each topic has arrived."""
        self.receiver.requests.clear()
        self.put(*(event(topic, topic, topic=topic) for topic in paths))
        self.said("relay", "--drain", *(f"--to={topic}={self.receiver.url}/{path}" for topic, path in paths.items()))
        return sorted(request.path for request in self.receiver.requests)

    def test_a_pause_follows_its_path_to_a_new_pattern_and_leaves_the_hosts_other_paths_alone(self):
        self.assertEqual(self.drain(a="one", b="two"), ["/one", "/two"])
        self.ask("pause", f"{self.receiver.url}/one")
        self.assertEqual(self.drain(c="one", d="two"), ["/two"])

    def test_a_pause_that_was_stored_with_its_path_does_so_too(self):
        target = f"{self.receiver.url}/T1/***?mode=batch"
        old = {"MQ:a": {"paused": {"since": "2026-12-31T09:00:00Z", "target": target}}}
        self.drain(a="one")
        self.ask("pause", "a")
        sql(self.url, f"UPDATE waybill_note SET value = '{json.dumps(old)}' WHERE value LIKE '%paused%target%'")
        key = "x7Kq9ZbT2mWp4RvA"
        self.assertEqual(self.drain(c=f"T1/{key}", d=f"T2/{key}"), [f"/T2/{key}"])

    def test_a_relay_stands_by_for_one_that_sends_the_same_events_to_another_path(self):
        for path in "one", "two":
            self.start("relay", "--to", f"{self.receiver.url}/{path}")
        eventually(lambda: "stands by" in self.said("check"))


if __name__ == "__main__":
    unittest.main()
