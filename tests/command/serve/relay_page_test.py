"""What a relay's --listen shows beside the metrics, and to whom."""

import http.client
import json
import re
import socket
import unittest

from tests.command.serve.server import WAYBILL
from tests.command.serve.world import World, event, eventually

TOKEN = "an-operator's-token"


class RelayPage(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.world.put([event(1)])
        (self.world.folder / "tokens").write_text(f"operate,ingest ada {TOKEN}\n")

    def start(self, *words):
        """Its destination is down, with an error that has the program's name."""
        log = self.world.folder / "log"
        with log.open("w") as errors:
            self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--to", "exec:./missing", *words,
                             stderr=errors)
        self.port = int(eventually(lambda: re.search(r"on port (\d+)", log.read_text()))[1])
        eventually(lambda: "down" in self.ask("/check")[1])

    def ask(self, path, method="GET", **headers):
        connection = http.client.HTTPConnection("127.0.0.1", self.port)
        self.addCleanup(connection.close)
        connection.request(method, path, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()

    def check(self, *words, status):
        return self.world.waybill("check", "--at", *words, status=status)

    def test_check_queries_a_running_relay_with_the_given_thresholds(self):
        self.start("--listen", "0")
        self.assertRegex(self.check(str(self.port), status=1).stdout, "^WAYBILL WARNING - backlog 1, .*can't start")
        url = f"http://localhost:{self.port}/"
        self.assertIn("backlog 1 (WARNING)", self.check(url, "--backlog-warn", "1", status=1).stdout)
        said = json.loads(self.check(url, "--backlog-crit", "1", "--json", status=2).stdout)
        self.assertEqual((said["state"], said["backlog"]["crit"]), ("CRITICAL", 1))
        self.assertEqual(self.ask("/check?backlog-warn=1")[0], 503)
        self.assertEqual(self.ask("/check?age-warn=soon")[0], 400)
        self.assertEqual(self.ask("/check?agewarn=1s")[0], 400)

    def test_check_exits_with_status_unknown_when_no_relay_answers_at_the_address(self):
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            done = self.check(str(unused.getsockname()[1]), status=3)
        self.assertIn("no answer from 127.0.0.1", done.stdout + done.stderr)

    def test_check_asks_the_relay_itself_although_the_environment_names_a_proxy(self):
        self.start("--listen", "0")
        with socket.socket() as unused:
            unused.bind(("127.0.0.1", 0))
            proxy = {"http_proxy": f"http://127.0.0.1:{unused.getsockname()[1]}", "no_proxy": "", "NO_PROXY": ""}
            done = self.world.waybill("check", "--at", str(self.port), status=1, **proxy)
        self.assertIn("WAYBILL WARNING", done.stdout)

    def test_localhost_gets_a_read_only_dashboard_without_payloads(self):
        self.start("--listen", "0")
        self.assertIn("<title>Waybill", self.ask("/")[1])
        session = json.loads(self.ask("/api/v1/session")[1])
        self.assertEqual([session[key] for key in ("roles", "payloads", "store")],
                         [["read"], False, "sqlite:events.db"])
        self.assertNotIn("event_payload", json.loads(self.ask("/api/v1/events/E1")[1]))
        self.assertEqual(self.ask("/api/v1/events?in_payload=x")[0], 400)
        self.assertEqual(self.ask("/api/v1/cancel", "POST")[0], 405)
        self.assertEqual(self.ask("/api/v1/events", Host="rebound.example")[0], 403)
        self.assertNotIn("can't start", self.ask("/check", Host="rebound.example")[1])

    def test_a_public_address_without_tokens_shows_neither_events_nor_error_texts(self):
        # Any address but the three usual ones counts as open, so the test need not leave loopback.
        self.start("--listen", "[::ffff:127.0.0.1]:0")
        self.assertEqual(self.ask("/api/v1/events")[0], 404)
        self.assertIn("--listen-tokens", self.ask("/")[1])
        for path in "/check", "/check?json=true":
            self.assertNotIn("can't start", self.ask(path)[1])

    def test_a_token_gives_read_only_access_to_the_relays_dashboard(self):
        self.start("--listen", "0", "--listen-tokens", "tokens")
        self.assertEqual(self.ask("/api/v1/events")[0], 401)
        self.assertNotIn("can't start", self.ask("/check")[1])
        known = {"Authorization": f"Bearer {TOKEN}"}
        self.assertIn("can't start", self.ask("/check", **known)[1])
        self.assertEqual(json.loads(self.ask("/api/v1/session", **known)[1])["roles"], ["read"])
        self.assertIn("event_payload", json.loads(self.ask("/api/v1/events/E1", **known)[1]))
        self.assertEqual(self.ask("/metrics")[0], 200)


if __name__ == "__main__":
    unittest.main()
