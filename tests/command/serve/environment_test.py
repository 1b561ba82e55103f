"""Settings from WAYBILL_* variables."""

import json
import os
import re
import subprocess
import unittest

from tests import ROOT
from tests.command.serve.running import DaemonTest
from tests.command.serve.server import PATIENCE, WAYBILL, event


class Environment(DaemonTest):
    def waybill(self, *words, status=0, **variables):
        given = {f"WAYBILL_{name}": value for name, value in {"STORE": "sqlite:events.db", **variables}.items()}
        done = subprocess.run([WAYBILL, *words], cwd=self.folder, capture_output=True, text=True, timeout=PATIENCE,
                              check=False, env={**os.environ, **given})
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def test_a_flag_beats_the_verbs_variable_then_the_common_variable_then_the_file(self):
        self.configure('store = "sqlite:file.db"\n')
        both = {"STORE": "sqlite:common.db", "INIT_STORE": "sqlite:verb.db"}
        for name, words, variables in (("flag", ["--store", "sqlite:flag.db"], both), ("verb", [], both),
                                       ("common", [], {**both, "INIT_STORE": ""}), ("file", [], {"STORE": ""})):
            self.assertFalse((self.folder / f"{name}.db").exists())
            self.assertNotIn("warning", self.waybill("init", *words, CONFIG="a.toml", **variables).stderr)
            self.assertTrue((self.folder / f"{name}.db").exists(), name)
        self.assertIn("WAYBILL_STORE wins", self.waybill("stats", "--config", "a.toml").stderr)

    def test_list_variables_take_one_value_per_line_and_booleans_can_be_set_either_way(self):
        self.world.put([event(1, event_payload=1), event(2, topic="bill.sent")])
        self.configure('check = true\n[[route]]\nto = "exec:false"\n')
        routes = "order.*=stdout:?format=payload\r\n\nexec:tee a,b?env=PATH,LANG\n"
        done = self.waybill("relay", CONFIG="a.toml", TO=routes, DRAIN="1", CHECK="false")
        self.assertEqual(done.stdout, "1\n")
        self.assertEqual(json.loads(self.read("a,b"))["id"], "E2")

    def test_the_error_for_an_invalid_value_names_the_variable_and_hides_any_password(self):
        for name, value in {"BATCH": "0", "RELAY_LEASE": "soon", "DRAIN": "perhaps", "WORKERS": "1\n2",
                            "ORDER": "mysql://me:hunter2@127.0.0.1/shop"}.items():
            said = self.waybill("relay", "--check", "--to", "stdout:", status=2, **{name: value}).stderr
            self.assertIn(f"WAYBILL_{name}: ", said)
            self.assertNotIn("hunter2", said)

    def test_a_misspelt_variable_gets_a_warning_but_service_discovery_variables_do_not(self):
        others = {f"{service}{name}": "tcp://127.0.0.1:1" for service in ("", "RELAY_", "STORE_")
                  for name in ("PORT", "SERVICE_HOST", "SERVICE_PORT", "PORT_8080_TCP", "PORT_8080_TCP_ADDR")}
        done = self.waybill("relay", "--check", "--quiet", TO="stdout:", WORKER="2", RETRY_BATCH="2", **others)
        self.assertRegex(done.stderr,
                         r"\A\S+ warning WAYBILL_WORKER is not a setting; did you mean WAYBILL_WORKERS\?\n\Z")

    def test_variables_meant_for_a_service_do_not_affect_other_commands(self):
        self.world.put([event(1, 1), event(2, 2)])
        around = {"EVENT_NO": "E1", "AGGREGATE_ID": "1", "LIMIT": "1", "ALL": "true", "JSON": "true"}
        self.assertEqual(len(self.waybill("list", **around).stdout.splitlines()), 2)
        self.assertEqual(len(self.waybill("list", LIST_EVENT_NO="E2", **around).stdout.splitlines()), 1)
        self.waybill("cancel", "--reason", "test", status=2, **around)
        self.waybill("work", "--check", EXEC="true", ENV="stage=production")
        self.waybill("work", "--check", EXEC="true", WORK_ENV="stage=production", status=2)

    def test_settings_from_environment_variables_still_apply_after_a_reload(self):
        self.start("relay", "batch = 1\n", WAYBILL_TO="stdout:", WAYBILL_CHECK="false")
        self.configure("batch = 2\n")
        self.hang_up("then this holds")
        self.hear("READY=1")
        self.delivers(1)
        self.end()

    def test_variable_names_are_unambiguous_and_the_container_files_use_only_known_ones(self):
        verbs = re.findall(r"^  (?!waybill)([a-z]+) ", self.waybill("help").stdout, re.M)
        flags = {verb: set(re.findall(r"^  --([\w-]+)", self.waybill(verb, "--help").stdout, re.M)) for verb in verbs}
        common = set().union(*(flags.get(verb, ()) for verb in ("relay", "work", "serve", "consume")))
        self.assertEqual(common & {f"{verb}-{flag}" for verb in verbs for flag in flags[verb]}, set())
        for name in ("Dockerfile", "compose.yaml"):
            text = (ROOT / "tools" / "packaging" / "container" / name).read_text()
            used = {one.lower().replace("_", "-") for one in re.findall(r"\bWAYBILL_(\w+)", text)}
            self.assertEqual(used - common - {"mysql-password"}, set())


if __name__ == "__main__":
    unittest.main()
