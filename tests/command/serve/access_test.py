"""Files of tokens, versions of TLS, foreign hosts, and what a server says about its own state."""

import json
import os
import re
import signal
import socket
import ssl
import subprocess
import unittest
import warnings

from tests.command.serve.server import PATIENCE, WAYBILL, Server, free_port, stop
from tests.command.serve.world import World, event, eventually

TOKEN = "0123456789abcdef#and-the-rest"
STRANGER = 61001


def speaks(port, version):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_ciphers("ALL:@SECLEVEL=0")
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)
        context.minimum_version = context.maximum_version = version
    try:
        with socket.create_connection(("127.0.0.1", port), PATIENCE) as plain, context.wrap_socket(plain) as client:
            client.sendall(b"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n")
            return client.recv(100).startswith(b"HTTP/1.1 200")
    except (ssl.SSLError, ConnectionError):
        return False


def is_listening(host, port):
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as client:
        return client.connect_ex((host, port)) == 0


def connect_as(user, host, port):
    """A socket belongs to the user who has created it."""
    os.seteuid(user)
    try:
        # A text would need a codec, which that user may be unable to import.
        return socket.create_connection((host.encode(), port), PATIENCE)
    finally:
        os.seteuid(0)


def status_for(user, host, port, path):
    with connect_as(user, host, port) as client:
        client.sendall(f"GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n".encode())
        return int(client.makefile("rb").readline().split()[1])


class AccessTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.tokens = self.world.folder / "tokens"

    def test_a_token_is_read_whole_however_its_file_was_saved(self):
        text = f"read anna#1 {TOKEN}\n# a comment\n\n\tingest  shop\t{TOKEN}2 # another\nread anna#1 {TOKEN}"
        for encoding, newline in (("utf-8", "\n"), ("utf-8-sig", "\r\n"), ("utf-16", "\r\n"), ("utf-8", "\r")):
            self.tokens.write_text(text, encoding=encoding, newline=newline)
            self.world.serve("--tokens", "tokens")
            for token, status in ((TOKEN, 200), (TOKEN[:16], 401), (TOKEN + "2", 403)):
                answer = self.world.ask("GET", "/api/v1/session", headers={"Authorization": f"Bearer {token}"})
                self.assertEqual(answer.status, status, (encoding, newline, token))

    def test_a_token_with_two_roles_is_refused(self):
        self.tokens.write_text(f"read anna {TOKEN}\n\noperate anna {TOKEN}\n")
        done = self.world.waybill("serve", "--check", "--tokens", "tokens", status=None)
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("line 3: the same token has the role read on line 1", done.stderr)
        self.assertNotIn(TOKEN[:16], done.stderr)

    def test_an_unauthorized_request_with_a_long_body_still_gets_its_401_or_403(self):
        self.world.serve(tokens=True)
        body = event(1, event_payload="x" * 300_000)
        statuses = [self.world.ask("POST", "/api/v1/events", body, role).status for role in (None, "read", "ingest")]
        self.assertEqual(statuses, [401, 403, 201])

    def test_tokens_that_would_cross_a_network_without_tls_get_a_warning(self):
        self.tokens.write_text(f"read anna {TOKEN}\n")
        for address, warns in (("0.0.0.0:0", True), ("127.0.0.1:0", False)):
            said = self.world.waybill("serve", "--check", "--tokens", "tokens", "--listen", address).stderr
            self.assertEqual("without TLS" in said, warns, said)

    def test_old_tls_versions_are_refused_unless_tls_min_version_allows_them_and_are_then_logged_once(self):
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-subj", "/CN=localhost", "-keyout", "tls.key", "-out", "tls.pem"],
                       cwd=self.world.folder, check=True, capture_output=True)
        versions = [ssl.TLSVersion[name] for name in ("TLSv1", "TLSv1_1", "TLSv1_2", "TLSv1_3")]
        for lowest in range(4):
            option = ["--tls-min-version", f"1.{lowest}"] if lowest != 2 else []
            server = Server(self.world, "--certificate", "tls.pem", "--key", "tls.key", *option)
            self.assertEqual([speaks(server.port, version) for version in versions * 2],
                             [minor >= lowest for minor in range(4)] * 2)
            self.assertEqual(stop(server.process), 0)
            self.assertEqual(re.findall(r"127.0.0.1 uses TLS (1\.\d)", server.log.read_text()), ["1.0", "1.1"][lowest:])

    def test_a_relay_on_loopback_refuses_metrics_requests_with_a_foreign_host_header(self):
        log = self.world.folder / "log"
        with log.open("w") as stream:
            self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--to", "stdout:", "--listen", 0,
                             stderr=stream)
        eventually(lambda: "on port" in log.read_text())
        self.world.port = int(re.search(r"on port (\d+)", log.read_text())[1])
        for path, host, status in (("/metrics", "localhost:9464", 200), ("/metrics", "other.example", 403),
                                   ("/livez", "other.example", 200)):
            self.assertEqual(self.world.ask("GET", path, headers={"Host": host}).status, status)

    @unittest.skipUnless(os.geteuid() == 0, "only root can act as another user")
    def test_without_tokens_other_users_get_only_metrics_and_probes(self):
        self.world.put([event(1)])
        relay = ("relay", "--to", "stdout:")
        for words, host in ((("serve",), "127.0.0.1"), (("serve",), "::1"), (relay, "127.0.0.1")):
            port = free_port()
            self.world.start(WAYBILL, *words, "--store", "sqlite:events.db", "--listen",
                             f"[{host}]:{port}" if ":" in host else port,
                             stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            eventually(lambda host=host, port=port: is_listening(host, port))
            self.assertEqual(status_for(0, host, port, "/api/v1/events/E1"), 200)
            self.assertEqual([status_for(STRANGER, host, port, path)
                              for path in ("/api/v1/events/E1", "/metrics", "/livez")], [403, 200, 200])

    @unittest.skipUnless(os.geteuid() == 0, "only root can act as another user")
    def test_a_client_that_closes_its_socket_at_once_does_not_pass_for_root(self):
        server = Server(self.world)
        body = json.dumps(event(1))
        server.process.send_signal(signal.SIGSTOP)
        with connect_as(STRANGER, "127.0.0.1", server.port) as client:
            client.sendall(f"POST /api/v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
                           f"Content-Length: {len(body)}\r\n\r\n{body}".encode())
        server.process.send_signal(signal.SIGCONT)
        self.assertEqual(server.post(event(2))[0], 201)
        self.assertEqual(stop(server.process), 0)
        self.assertNotIn("E1", self.world.waybill("list").stdout)

    def test_the_audit_file_is_closed_to_other_users(self):
        self.addCleanup(os.umask, os.umask(0o022))
        Server(self.world, "--audit", "audit.log")
        self.assertEqual((self.world.folder / "audit.log").stat().st_mode & 0o777, 0o640)

    def test_a_full_store_answers_503_and_is_not_ready_until_it_has_room_again(self):
        server = Server(self.world, store="sqlite:events.db?max_events=1")
        self.world.port = server.port
        self.assertEqual([server.post(event(number))[0] for number in range(4)], [201, 503, 503, 503])
        ready = self.world.ask("GET", "/readyz")
        self.assertEqual((ready.status, ready.text), (503, "the store: full\n"))
        self.assertEqual(server.log.read_text().count("the store takes no events (full)"), 1)
        self.world.waybill("relay", "--to", "stdout:", "--drain")
        self.assertEqual(server.post(event(1))[0], 201)
        self.assertEqual(self.world.ask("GET", "/readyz").status, 200)


if __name__ == "__main__":
    unittest.main()
