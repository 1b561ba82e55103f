"""The reverse-proxy recipe of docs/reference/serve.md, on a real nginx."""

import base64
import unittest

from tests import ROOT
from tests.project.readme.blocks import read_blocks
from tests.command.serve.server import free_port
from tests.command.serve.world import TOKENS, World, event

SITE = "ops.example.com"
LOCATION, PASSWORD = (block.text for block in read_blocks(ROOT / "docs/reference/serve.md")
                      if block.language == "nginx")
BASIC = {"Authorization": "Basic " + base64.b64encode(b"anna:sesame").decode()}


class ProxyTest(unittest.TestCase):
    def start(self, tokens, in_location=""):
        self.world = World()
        self.addCleanup(self.world.close)
        self.world.put([event(1)])
        self.world.serve(tokens=tokens)
        (self.world.folder / "waybill.htpasswd").write_text("anna:{PLAIN}sesame\n")
        location = LOCATION.replace(":8080", f":{self.world.port}").replace("}", in_location + "}")
        self.world.port = free_port()
        servers = f"server {{ listen 127.0.0.1:{self.world.port}; {location} }}"
        self.world.nginx(servers.replace("/etc/nginx", str(self.world.folder)), self.world.port)

    def press_cancel(self, **headers):
        """Sends what a browser sends for a button of the page."""
        host = f"{SITE}:{self.world.port}"
        own = {"Host": host, "Origin": f"http://{host}", "Sec-Fetch-Site": "same-origin"}
        return self.world.ask("POST", "/waybill/api/v1/cancel", {"all": True}, headers={**own, **headers})

    def test_the_dashboard_works_behind_a_proxy_with_tokens(self):
        self.start(tokens=True)
        self.assertIn('src="dashboard/main.js"', self.world.ask("GET", "/waybill/").text)
        self.assertEqual(self.world.ask("GET", "/waybill/dashboard/main.js").status, 200)
        self.assertEqual(self.press_cancel().status, 401)
        self.assertEqual(self.press_cancel(Authorization=f"Bearer {TOKENS['operate']}").json["changed"], 1)

    def test_a_token_still_works_when_the_proxy_asks_for_basic_auth(self):
        self.start(tokens=True, in_location=PASSWORD)
        self.assertIn("Waybill-Token", self.press_cancel(**BASIC).json["error"]["message"])
        for password, token, status in (({}, TOKENS["operate"], 401), (BASIC, "not-a-known-token", 401),
                                        (BASIC, TOKENS["read"], 403), (BASIC, TOKENS["operate"], 200)):
            self.assertEqual(self.press_cancel(**password, **{"Waybill-Token": token}).status, status)

    def test_a_proxy_without_tokens_is_refused_with_advice(self):
        for in_location, cause in (("", "Origin header"), ("proxy_set_header Host $http_host;", "Host header")):
            self.start(tokens=False, in_location=in_location)
            refusal = self.press_cancel()
            self.assertEqual(refusal.status, 403)
            self.assertRegex(refusal.json["error"]["message"], f"^the {cause}.*--tokens")


if __name__ == "__main__":
    unittest.main()
