"""Advice leads to a store with the right rules, and `show` and the log say only what is known, when it happens."""

import json
import re
import subprocess
import unittest

from tests.command.setup.newcomer import EVENT, WAYBILL, Newcomer, eventually

STORE = ("--store", "sqlite:a.db")


class Advice(Newcomer):
    def preset(self):
        return json.loads(self.waybill("init", *STORE, "--json").stdout).get("preset")

    def follow_advice(self, *words):
        done = self.waybill(*words, status=None)
        self.follow(re.search("waybill init --store .*", done.stdout + done.stderr)[0])

    def test_the_init_command_suggested_for_a_missing_or_empty_store_gives_it_the_preset_that_suits_it(self):
        for verb, options, is_there, preset in [("stats", "", False, "production"), ("doctor", "", True, "production"),
                                                ("stats", "?profile=device", False, "device")]:
            with self.subTest(verb=verb, options=options):
                for file in self.folder.iterdir():
                    file.unlink()
                if is_there:
                    (self.folder / "a.db").touch()
                self.follow_advice(verb, "--store", "sqlite:a.db" + options)
                self.assertEqual(self.preset(), preset)

    def test_the_init_command_suggested_for_a_dropped_outbox_table_gives_an_older_store_no_preset(self):
        self.waybill("init", *STORE)
        self.waybill("rules", *STORE, "preset=")
        subprocess.run(["sqlite3", self.folder / "a.db", "DROP TABLE biz_outbox_event"], check=True)
        self.follow_advice("stats", *STORE)
        self.assertIsNone(self.preset())

    def test_a_preset_key_inside_a_route_section_is_refused_with_advice_to_move_it_to_the_top(self):
        (self.folder / "waybill.toml").write_text('store = "sqlite:a.db"\n[[route]]\nto = "stdout:"\npreset = "device"')
        self.assertIn("preset belongs at the top of the file", self.refusal("init", "-c", "waybill.toml"))


class Reports(Newcomer):
    def setUp(self):
        super().setUp()
        self.waybill("init", *STORE)

    def start_relay(self, *words):
        log = self.stack.enter_context((self.folder / "log").open("w"))
        relay = self.stack.enter_context(subprocess.Popen([WAYBILL, "relay", *STORE, *words], cwd=self.folder,
                                                          env=self.variables, stderr=log))
        self.stack.callback(relay.terminate)

    def await_log(self, text):
        eventually(lambda: text in (self.folder / "log").read_text(), text)

    def test_show_does_not_attribute_a_delivered_event_to_a_route_that_was_configured_later(self):
        self.waybill("put", *STORE, stdin=EVENT)
        self.waybill("relay", *STORE, "--to", "stdout:", "--drain")
        self.waybill("relay", *STORE, "--to", f"http://127.0.0.1:{self.closed_port()}/billing", "--drain")
        self.assertRegex(self.waybill("show", *STORE, "E1").stdout, r"\nsucceeded: delivered at \S+\n\Z")

    def test_a_running_relay_logs_that_an_event_of_a_route_is_dead(self):
        self.start_relay("--to", "exec:false?other=reject")
        self.waybill("put", *STORE, stdin=EVENT)
        self.await_log("E1 is dead: false ended with status 1")

    def test_a_running_relay_logs_that_a_delivery_to_a_subscription_is_dead(self):
        self.waybill("subscriptions", "add", "billing", *STORE, "--to", "exec:false", "--attempts", "1")
        self.start_relay("--allow-destination", "exec:false")
        self.waybill("put", *STORE, stdin=EVENT)
        self.await_log("subscription:billing: E1 is dead: false ended with status 1")


if __name__ == "__main__":
    unittest.main()
