"""Health from the commit to the receiver, judged from outside.

Whenever a committed event has been owed for longer than the threshold, `check`, a relay's page /check and the metrics
say so, and name the place. When all has arrived, none does.
"""

import json
import re
import subprocess
import threading
import time
import unittest
import urllib.error
import urllib.request

from tests.integration.log.case import FILE, KIND, MEMORY, Case, only_on

THRESHOLDS = ("--age-warn", "3s", "--down-warn", "3s")
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Health(Case):
    def watched_relay(self, store, *words, **how):
        """Returns it with the port of its --listen."""
        before = self.log().count("on port") if (self.folder / "log").exists() else 0
        relay = self.start_relay(store, "--listen", "0", *words, **how)
        self.wait_for_log("on port", times=before + 1)
        return relay, re.findall(r"on port (\d+)", self.log())[before]

    def get(self, port, path):
        try:
            with OPENER.open(f"http://127.0.0.1:{port}{path}") as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as refusal:
            with refusal:
                return refusal.code, refusal.read().decode()

    def metric(self, port, name):
        found = re.search(rf"^{name}\{{.*\}} (\S+)$", self.get(port, "/metrics")[1], re.MULTILINE)
        return found and float(found[1])

    def check(self, *where):
        return self.waybill("check", *where, *THRESHOLDS, status=None)

    def await_verdict(self, where, status, pattern):
        def is_given():
            self.verdict = self.check(*where)
            return self.verdict.returncode == status and re.search(pattern, self.verdict.stdout)
        self.wait(is_given, f"`check` to end with {status} and say '{pattern}'")

    def assert_all_is_well(self, port):
        self.await_verdict(("--at", port), 0, r"^WAYBILL OK - backlog 0, oldest 0s, dead 0 \|")
        self.wait(lambda: self.get(port, "/check?age-warn=3s")[0] == 200, "the page")
        self.wait(lambda: self.metric(port, "waybill_source_up") == 1, "the source to be up")
        self.wait(lambda: self.metric(port, "waybill_source_lag_seconds") == 0, "no lag")

    def test_check_warns_about_a_source_that_no_relay_reads_until_it_is_read_again_or_forgotten(self):
        relay, port = self.watched_relay(FILE)
        self.insert([1])
        self.wait_for([1])
        self.assert_all_is_well(port)
        self.wait(lambda: [source["status"] for source in self.stats().get("sources", [])] == ["up"])
        name = self.stats()["sources"][0]["source"]
        for number, end in (2, self.stop), (3, subprocess.Popen.kill):
            end(relay)
            self.insert([number])
            self.await_verdict(("--store", FILE), 1, f"source {name} is not read.*--forget")
            self.assertRegex(self.waybill("stats", "--store", FILE).stdout, f"{name} .*not read")
            relay, port = self.watched_relay(FILE)
            self.assert_all_is_well(port)
            self.await_verdict(("--store", FILE), 0, "OK")
        self.wait_for([2, 3])
        self.stop(relay)
        self.waybill("consume", "--store", FILE, "--forget", name)
        self.assertNotIn("sources", self.stats())
        self.waybill("consume", "--store", FILE, "--forget", name, status=2)

    def test_check_warns_about_a_killed_reader_also_on_a_device(self):
        store = "--store", "sqlite:device.db"
        self.waybill("init", *store, "--preset", "device")
        reader = self.start("consume", self.url(), *store)
        self.wait(lambda: [source["status"] for source in json.loads(
            self.waybill("stats", *store, "--json").stdout).get("sources", [])] == ["up"], "the source to be up")
        self.await_verdict(store, 0, "OK")
        reader.kill()
        self.await_verdict(store, 1, "source .* is not read")

    def test_check_warns_about_a_configured_source_that_never_ran_but_not_about_a_url_that_failed(self):
        (self.folder / "w.toml").write_text(f'store = "{FILE}"\n[[source]]\nurl = "{self.url()}"\n')
        self.await_verdict(("--config", "w.toml"), 1, "source .* is not read")
        self.sql("DROP TABLE outboxevent")
        self.drain(status=1)
        self.await_verdict(("--store", FILE), 0, "OK")

    def test_lag_is_the_age_of_the_last_commit_read_also_with_a_memory_store(self):
        self.drain(MEMORY)
        for first in range(0, 300, 50):
            self.insert(range(first, first + 50), note="x" * 10_000)
        written, lets_pass = time.monotonic(), threading.Event()
        self.addCleanup(lets_pass.set)
        time.sleep(4)  # The relay's own start would give a lag that is shorter by this.
        _, port = self.watched_relay(MEMORY, buffer="1MiB", answer=lambda n: lets_pass.wait() and 200)
        # After ten seconds with a full buffer, the source is failing too.
        self.await_verdict(("--at", port), 1, "source .* is (lagging for .* of log|failing: .*the buffer is full)")
        self.assertEqual(self.get(port, "/check?age-warn=3s")[0], 503)
        least = time.monotonic() - written - 1  # MariaDB logs whole seconds, and the server's clock is read late.
        self.assertGreater(self.metric(port, "waybill_source_lag_seconds"), least)
        self.assertGreater(self.metric(port, "waybill_source_lag_bytes"), 0)
        self.assertEqual(self.metric(port, "waybill_source_held_bytes") is not None, KIND == "postgres")
        self.assertGreater(json.loads(self.get(port, "/api/v1/stats")[1])["sources"][0]["lag_bytes"], 0)
        lets_pass.set()
        self.wait_for(range(300))
        self.assert_all_is_well(port)
        self.assertEqual(self.metric(port, "waybill_source_lag_bytes"), 0)

    def test_check_blames_a_failing_receiver_and_not_the_log_source(self):
        status = [500]
        _, port = self.watched_relay(MEMORY, "--retry", "1s", answer=lambda n: status[0])
        self.wait_for_log("consuming")
        self.assert_all_is_well(port)
        self.insert(range(3))
        self.await_verdict(("--at", port), 1, "is failing for .*HTTP 500")
        self.assertNotRegex(self.verdict.stdout, "source|--store memory")
        self.assertEqual(self.metric(port, "waybill_destination_failing"), 1)
        status[0] = 200
        self.wait_for(range(3))
        self.assert_all_is_well(port)

    def test_a_standby_relay_reports_itself_as_healthy(self):
        _, leader = self.watched_relay(MEMORY)
        self.wait_for_log("consuming")
        _, standby = self.watched_relay(MEMORY)
        self.wait(lambda: self.metric(standby, "waybill_source_standby") == 1)
        time.sleep(3)  # the threshold
        for port in leader, standby:
            self.assert_all_is_well(port)
        self.assertEqual(self.metric(leader, "waybill_source_standby"), 0)

    @only_on("postgres")
    def test_doctor_does_not_offer_to_drop_another_sources_slot_by_hand(self):
        self.drain(slot="billing")
        finding = self.doctor(1, slot="audit")["log-other-slot"]
        self.assertIn("--remove", finding["advice"])
        self.assertNotIn("pg_drop_replication_slot", finding["advice"])


if __name__ == "__main__":
    unittest.main()
