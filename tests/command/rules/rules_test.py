"""The rules are kept in the store, so every command needs only the store's plain URL."""

import contextlib
import json
import os
import re
import shlex
import subprocess
import unittest
from datetime import UTC, datetime, timedelta

from tests import ROOT
from tests.support.testkit import WAYBILL, Receiver, changed, eventually, new_folder, sql, unique_name, waybill


class OnStore(unittest.TestCase):
    server = None  # Without one, the store is a SQLite file.

    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder = new_folder(self.stack)
        self.new_store()

    def new_store(self):
        """Points `url` at a file that is missing, or at an empty database."""
        name = unique_name()
        self.url = f"sqlite:{self.folder}/{name}.db"
        if self.server:
            sql(self.server, f"CREATE DATABASE {name}")
            self.addCleanup(sql, self.server, f"DROP DATABASE {name}")
            self.url = changed(self.server, database=name)

    def init_without_rules(self):
        self.ask("init")
        sql(self.url, "DELETE FROM waybill_note WHERE name = 'rules'")

    def ask(self, verb, *words, query="", **how):
        url = self.url + ("&" if "?" in self.url else "?") + query if query else self.url
        return waybill(verb, url, *words, **how)

    def objects(self, verb, *words, **how):
        return [json.loads(line) for line in self.ask(verb, "--json", *words, **how).stdout.splitlines()]

    def rules(self):
        return {one["rule"]: one for one in self.objects("rules")}

    def put(self, *numbers, aggregate=None, payload="{}"):
        self.ask("put", stdin="".join(
            f'{{"event_no":"{number}","aggregate_type":"ORDER","aggregate_id":"{aggregate or number}",'
            f'"event_type":"PAID","event_payload":{payload}}}\n' for number in numbers))

    def start_relay(self, *words):
        log = self.stack.enter_context((self.folder / "relay.log").open("w"))
        relay = self.stack.enter_context(subprocess.Popen([WAYBILL, "relay", "--store", self.url, *words], stderr=log))
        self.stack.callback(relay.terminate)


class OnEveryStore:
    def test_a_404_leaves_the_event_alive_and_no_flag_turns_order_off(self):
        self.ask("init")
        self.put("E1", "E2", aggregate="7")
        receiver = self.enterContext(Receiver())
        receiver.status = 404
        log = self.ask("relay", "--to", receiver.url, "--order", "none", "--drain").stderr
        self.assertIn("asks for order=none, but the store's rule order=aggregate holds", log)
        self.assertEqual([one.headers["ce-id"] for one in receiver.requests], ["E1"])
        self.assertEqual(json.loads(self.ask("stats", "--json").stdout)["dead"], 0)

    def test_payloads_keep_their_bytes_and_doctor_advises_no_command(self):
        payload = '{"b": 1.10,  "a":123456789012345678901234567890}'
        self.ask("init")
        self.put("E1", payload=payload)
        self.assertEqual(self.ask("relay", "--to", "stdout:?format=payload", "--drain").stdout, payload + "\n")
        findings = {one["name"]: one for one in self.objects("doctor", "--strict", status=None)}
        self.assertEqual((findings["preset"]["detail"], findings["preset"]["advice"]), ("production", ""))
        self.assertEqual([one for one in findings.values() if "waybill" in one["advice"]], [])

    def test_running_init_again_keeps_the_rules_that_were_changed_since_the_preset(self):
        self.ask("init")
        self.ask("rules", "purge-after=90d", "write-once=")
        before = self.rules()
        for words in ([], ["--preset", "production"]):
            self.assertEqual(self.ask("init", "--dry-run", *words).stdout, "")
            self.ask("init", *words)
        self.assertEqual(self.rules(), before)
        self.assertEqual([before[name]["origin"] for name in ("preset", "order", "purge-after", "write-once")],
                         ["init", "preset", "command", "default"])

    def test_a_store_with_an_older_preset_keeps_its_retry_rules_until_doctors_upgrade_command_is_run(self):
        def advice():
            finding = next(one for one in self.objects("doctor", status=None) if one["name"] == "preset")
            return re.findall("`waybill (.*?)`", finding["detail"])

        self.ask("init")
        newest = {name: one["value"] for name, one in self.rules().items()}
        note = json.loads(sql(self.url, "SELECT value FROM waybill_note WHERE name = 'rules'")[0][0])
        note["retry"]["value"] = "10s,10m,6h,3d"
        sql(self.url, f"UPDATE waybill_note SET value = '{json.dumps(note)}' WHERE name = 'rules'")
        self.ask("init", "--preset", "production")
        self.assertEqual(self.rules()["retry"]["value"], "10s,10m,6h,3d")
        self.ask(*shlex.split(advice()[0]))
        self.assertEqual({name: one["value"] for name, one in self.rules().items()}, newest)
        self.assertEqual(advice(), [])

    def test_the_stores_time_zone_rule_overrides_the_zone_in_a_url(self):
        kind = {"sqlite": "TEXT", "mysql": "DATETIME", "postgres": "timestamp"}[self.url.split(":")[0]]
        sql(self.url, "CREATE TABLE jobs (id INT PRIMARY KEY, body VARCHAR(20), done INT, "
                      f"due {kind}, no VARCHAR(20))")
        config = self.folder / "waybill.toml"
        config.write_text('[table]\nname = "jobs"\nstatus = {pending = 0, succeeded = 1}\ncolumns = {event_no = "no", '
                          'event_payload = "body", publish_status = "done", next_retry_time = "due"}\n')
        local = datetime.now(UTC) + timedelta(hours=13)
        for number, minutes in ((1, -30), (2, 30)):
            due = (local + timedelta(minutes=minutes)).strftime("%Y-%m-%d %H:%M:%S")
            sql(self.url, f"INSERT INTO jobs VALUES ({number}, '{number}', 0, '{due}', 'E{number}')")
        self.ask("init", "--config", config, query="time_zone=%2B13:00")
        done = self.ask("relay", "--config", config, "--to", "stdout:?format=payload", "--drain", query="time_zone=UTC")
        self.assertEqual(done.stdout, "1\n")
        self.assertEqual(done.stderr.count("asks for time_zone=UTC, but the store's rule time_zone=+13:00 holds"), 1)


class OnSqlite(OnStore, OnEveryStore):
    def test_the_command_that_doctor_prints_applies_a_preset_to_a_store_without_one(self):
        self.init_without_rules()
        self.ask(*re.search(r"`waybill (rules preset=.*?)`", self.ask("doctor", "--strict").stdout)[1].split())
        self.assertEqual(self.rules()["purge-after"]["value"], "7d")

    def test_check_warns_of_a_destination_that_is_down(self):
        self.ask("init")
        self.put("E1")
        with Receiver() as gone:
            pass
        self.ask("relay", "--to", gone.url, "--drain", status=1)
        self.assertRegex(self.ask("check", status=1).stdout, r"is down[^|]*\(WARNING\)")

    def test_a_running_relay_applies_a_rule_that_is_set_after_its_start(self):
        self.ask("init")
        self.ask("rules", "order=none")
        receiver = self.enterContext(Receiver())
        self.start_relay("--to", receiver.url)
        eventually(lambda: "running" in self.ask("who").stdout)
        self.ask("rules", "order=aggregate")
        is_ordered = "SELECT 1 FROM waybill_note WHERE name = 'relays' AND value LIKE '%aggregate%'"
        eventually(lambda: sql(self.url, is_ordered))
        self.put("E1")
        eventually(lambda: receiver.requests)

    def test_a_relay_reads_the_sources_in_its_configuration_file_unless_it_declines(self):
        config = self.folder / "waybill.toml"
        with Receiver() as gone:
            config.write_text(f'[[source]]\nurl = "postgres://app@127.0.0.1:{gone.port}/shop"\n')
        words = ("--config", config, "--to", "stdout:", "--drain", "--create-tables")
        self.assertIn(f"{gone.port}", self.ask("relay", *words, status=1).stderr)
        self.ask("relay", *words, "--sources=false")

    def test_the_relays_preset_flag_applies_only_to_a_store_that_no_relay_has_used(self):
        words = ("--preset", "production", "--create-tables", "--to", "stdout:", "--drain")
        self.init_without_rules()
        self.assertNotIn("warning", self.ask("relay", *words).stderr)
        self.assertEqual(self.rules()["purge-after"]["value"], "7d")

        self.new_store()
        self.init_without_rules()
        self.ask("relay", *words[2:])
        self.assertEqual(self.ask("relay", *words).stderr.count("preset=production, but the store has no preset"), 1)
        self.assertEqual(self.rules()["purge-after"]["value"], "never")

    def test_relay_check_warns_about_a_ca_file_on_an_unencrypted_url(self):
        self.ask("init")
        said = self.ask("relay", "--check", "--to", f"http://127.0.0.1:1/?ca_file={__file__}").stderr
        self.assertIn("names a certificate, but is not encrypted", said)

    def test_relay_check_and_serve_check_refuse_flags_that_conflict_with_the_stores_rules(self):
        self.ask("init")
        for words in (("relay", "--to", "stdout:"), ("serve", "--listen", "0")):
            refusal = self.ask(*words, "--check", "--archive-after", "30d", status=2).stderr
            self.assertIn("purge-after is shorter than archive-after (7d and 30d)", refusal)

    def test_the_manual_has_each_value_of_both_presets(self):
        page = (ROOT / "docs/concepts/rules.md").read_text()
        rows = re.findall(r"^\| `([\w-]+)` \| ([^|]*) \| ([^|]*) \| ([^|]*) \| [^|]+ \|$", page, re.MULTILINE)
        for column, preset in ((2, "production"), (3, "device")):
            self.new_store()
            self.ask("init", "--preset", preset)
            stored = {name: one["value"] for name, one in self.rules().items() if one["origin"] == "preset"}
            self.assertEqual({row[0]: row[column].strip("`") for row in rows if "`" in row[column]}, stored)
        self.assertEqual({row[0] for row in rows}, set(self.rules()) - {"preset"})


class OnPostgres(OnStore, OnEveryStore):
    server = os.environ["WAYBILL_TEST_POSTGRES"].split()[0]


class OnMysql(OnEveryStore):
    def test_create_tables_completes_a_half_created_schema(self):
        script = self.ask("init", "--print-sql").stdout
        for statement in script[:script.index("VALUES (4, ")].split(";\n\n")[:-1]:
            sql(self.url, statement)
        words = ("--to", "stdout:", "--drain")
        self.assertIn("has schema version 3", self.ask("relay", *words, status=1).stderr)
        self.ask("relay", *words, "--create-tables")
        self.assertEqual(self.rules()["preset"]["value"], "production")

    def test_changing_the_time_zone_rule_converts_the_times_in_waybills_tables(self):
        self.ask("init", query="time_zone=%2B02:00")
        self.assertEqual(self.rules()["time_zone"]["value"], "+02:00")
        self.put("E1")
        self.ask("rules", "time_zone=+08:00")
        ahead = "SELECT ROUND(TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP(), create_time) / 60) FROM biz_outbox_event"
        self.assertEqual(sql(self.url, ahead), [(8,)])
        self.assertLess(self.objects("stats")[0]["oldest_pending_age_s"], 600)


for number, url in enumerate(os.environ["WAYBILL_TEST_MYSQL"].split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnStore, OnMysql), {"server": url})

if __name__ == "__main__":
    unittest.main()
