"""Headers of routes and subscriptions, addresses as they are pasted, and rotations that follow one another."""

import unittest

from tests.command.serve.manage_test import OWN_SECRET, Case
from tests.command.serve.server import Receiver
from tests.command.serve.world import event, eventually

ALL = "/api/v1/subscriptions"


class HeadersTest(Case):
    def sent(self, *names, receiver=None):
        return [(receiver or self.receiver).requests[-1].headers.get(name) for name in names]

    def test_configured_headers_and_tokens_are_sent_but_never_logged_or_stored(self):
        own = 'header = ["X-Key: hush & #1%", "X-Of: {aggregate_type}"]\nbearer_token = "hush-token"\n'
        (self.world.folder / "a.toml").write_text(
            f'[[route]]\nto = "{self.receiver.url}/a%2Fb"\n{own}'
            f'[[subscription]]\nname = "s"\nfrom = "start"\nto = "{self.receiver.url}/a%2Fb"\n{own}')
        (self.world.folder / "a.toml").chmod(0o644)
        self.receiver.text = "welcome, hush-token"
        self.world.put([event(1)])
        told = ""
        for words in (["relay", "--check"], ["relay", "--drain", "--log-level", "debug"], ["stats"], ["show", "E1"],
                      ["stats", "--json"], ["subscriptions", "list", "s"]):
            done = self.world.waybill(*words, "--config", "a.toml")
            told += done.stdout + done.stderr
        self.assertEqual([(one.path, one.headers["x-key"], one.headers["x-of"], one.headers["authorization"])
                          for one in self.receiver.requests],
                         [("/a%2Fb", "hush & #1%", "ORDER", "Bearer hush-token")] * 2)
        self.assertIn("welcome, ***", told)
        self.assertIn("every user may read it", told)
        self.assertNotIn("hush", told)
        self.assertFalse([file for file in self.world.folder.glob("*.db*") if b"hush" in file.read_bytes()])

    def test_a_stored_subscriptions_headers_and_token_are_not_sent_to_another_server(self):
        other = Receiver()
        self.addCleanup(other.close)
        (self.world.folder / "headers").write_text("# of the shop\nX-Key: hush\n")
        (self.world.folder / "token").write_text("hush-token\n")
        saved = self.manage("add", "a", "--to", self.receiver.url, "--header-file", "headers", "--header", "X-Old: 1",
                            "--token-file", "token")
        self.assertEqual([saved[key] for key in ("to", "header", "bearer_token")],
                         [self.receiver.url, ["X-Key: ***", "X-Old: ***"], "***"])
        self.manage("change", "a", "--to", self.receiver.url + "/new", "--header", "x-key: ***", "--header",
                    "X-Type: {event_type}")
        self.assertNotIn("hush", self.sample("a") + self.world.waybill("subscriptions", "list", "a").stdout)
        self.assertEqual(self.sent("x-key", "x-old", "x-type", "authorization"),
                         ["hush", None, "WAYBILL_TEST", "Bearer hush-token"])
        move = ["subscriptions", "change", "a", "--to", other.url]
        for words in (["--header", "X-Key: ***"], ["--bearer-token", "***"]):
            self.assertIn("none for this server", self.refused(*move, *words))
        self.assertIn("bearer_token: is not sent to another server", self.refused(*move, "--unset", "header"))
        self.world.waybill(*move, "--unset", "header", "--unset", "bearer-token")
        self.world.waybill("subscriptions", "test", "a", "--allow-destination", other.url)
        self.assertEqual(self.sent("x-key", "authorization", receiver=other), [None, None])

    def test_an_invalid_header_is_refused_without_printing_its_value(self):
        for to, header, cause in [(self.receiver.url, "hush", "'Name: value'"),
                                  ("stdout:", "A: hush", "http and https"),
                                  (self.receiver.url, "A: hush\nB: 1", "one line"),
                                  (self.receiver.url, "Host: hush", "Host is"),
                                  (self.receiver.url, "A: " + "hush" * 1100, "limit is 4096")]:
            told = self.refused("subscriptions", "add", "a", "--to", to, "--header", header)
            self.assertIn(cause, told)
            self.assertNotIn("hush", told)

    def test_headers_and_tokens_set_through_the_api_are_sent_but_never_shown(self):
        self.world.serve("--allow-destination", self.receiver.url, "--audit", "audit", tokens=True)
        fields = {"name": "a", "to": self.receiver.url, "header": ["X-Key: hush"], "bearer_token": "hush-token"}
        told = self.world.ask("POST", ALL, fields, "manage").text
        self.receiver.status, self.receiver.text = 401, "hush and hush-token are unknown"
        self.world.put([event(1)])
        self.world.relay("--allow-destination", self.receiver.url)
        eventually(lambda: "*** and *** are unknown" in self.world.ask("GET", f"{ALL}/a", role="read").text)
        self.assertEqual(self.sent("x-key", "authorization"), ["hush", "Bearer hush-token"])
        for path in (ALL, "/api/v1/stats", "/api/v1/events/E1", "/metrics"):
            told += self.world.ask("GET", path, role="manage").text
        self.assertNotIn("hush", told + (self.world.folder / "audit").read_text())
        changed = self.world.ask("PATCH", f"{ALL}/a", {"header": None}, "manage").json
        self.assertEqual((changed["header"], changed["bearer_token"]), ([], "***"))


class TextTest(Case):
    def test_the_value_of_an_unknown_option_is_never_printed(self):
        self.assertIn("go into query=", self.refused("relay", "--check", "--to", self.receiver.url + "/?code=hush"))
        web = self.receiver.url
        for to in (f"{web}/?code=hush", f"{web}/?timeout=soon&sig=hush", f"{web}/?a=hush#b", f"{web}/?a=hush&a=hush",
                   f"{web}/?hush3v9QpL2mXw7RtY5uNb", "htp://localhost/?code=hush", "HTTP://localhost/?code=hush",
                   "localhost/in?code=hush", "localhost:1/in?code=hush", "stdout:?pass=hush", "exec:true?auth=hush"):
            with self.subTest(to):
                self.assertNotIn("hush", self.refused("relay", "--check", "--to", to))
                self.assertNotIn("hush", self.refused("subscriptions", "add", "a", "--to", to))
        for words in (["init", "--store", "sqlite:b.db?pass=hush"], ["doctor", "--store", "sqlite:?pass=hush"],
                      ["consume", "stdout:?pass=hush"], ["relay", "--to", "a=stdout:?pass=hush", "--to", "a=stdout:"]):
            done = self.world.waybill(*words, status=None)
            self.assertNotIn("hush", done.stdout + done.stderr)

    def test_a_programs_truncated_output_starts_at_a_whole_character_in_the_fail_reason(self):
        (self.world.folder / "fail.sh").write_text(f"printf '{'金' * 300}!'; exit 1")
        self.world.put([event(1)])
        self.world.waybill("relay", "--drain", "--to", "exec:sh fail.sh?other=reject", status=None)
        self.assertRegex(self.world.lines("list")[0]["fail_reason"], "status 1: 金+!$")

    def test_a_second_rotation_during_an_overlap_is_refused_unless_its_overlap_is_zero(self):
        first = self.manage("add", "a", "--to", self.receiver.url)["secret"]
        second = self.manage("rotate", "a")["secret"]

        def signing():
            self.sample("a")
            return [self.receiver.requests[-1].is_signed_by(one) for one in (first, second, OWN_SECRET)]

        self.assertIn("--secret-file", self.refused("subscriptions", "rotate", "a"))
        self.assertEqual(signing(), [True, True, False])
        (self.world.folder / "secret").write_text(OWN_SECRET)
        self.manage("change", "a", "--secret-file", "secret")
        self.assertEqual(signing(), [True, False, True])
        self.manage("rotate", "a", "--overlap", "0s")
        self.assertEqual(signing(), [False, False, False])
        self.manage("rotate", "a", "--overlap", "1us")
        self.assertIn("secret", self.manage("rotate", "a"))


if __name__ == "__main__":
    unittest.main()
