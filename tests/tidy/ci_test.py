"""ci_test.py BUILD: what .ci/run chooses and reports, in a repository whose tools only say how they were called."""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
HOUR = 3600
TOOL = """#!/bin/sh
echo "called: $0 $*"
[ "$0 $*" != "$FAILING" ] || { echo "-------- FAILED: one test"; echo "the cause" >&2; exit 1; }
"""


class Ci(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in (".ci/run", "tests/subjects.txt"):
            (self.root / name).parent.mkdir()
            shutil.copy(ROOT / name, self.root / name)
        for name in ("tools/test", "tools/lint", "tools/site", "tools/device", "tests/tidy/compile_alone.py"):
            (self.root / name).parent.mkdir(exist_ok=True)
            (self.root / name).write_text(TOOL)
            (self.root / name).chmod(0o755)
        self.call("git", "init", "--quiet").check_returncode()
        self.now = 1_700_000_000
        self.commit()

    def call(self, *words, **environment):
        environment |= {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": "/dev/null", "TMPDIR": str(self.root)}
        return subprocess.run(words, cwd=self.root, env=environment, capture_output=True, text=True, check=False)

    def commit(self):
        self.call("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--allow-empty",
                  "--message=change", GIT_COMMITTER_DATE=f"{self.now} +0000").check_returncode()

    def calls(self, *words):
        done = self.call(".ci/run", *words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return [call.strip() for call in re.findall("^called: (.*)", done.stdout, re.MULTILINE)]

    def test_each_turn_runs_one_group_and_none_is_skipped(self):
        chance = random.Random(1)
        groups = [self.calls("quick", "lint", group) for group in self.call(".ci/run", "--list").stdout.split()[2:]]
        runs = []
        for _ in range(len(groups) + 2):
            begun = self.now = self.now + chance.choice([3, 4, 24, 72]) * HOUR
            for delay in [0, *sorted(chance.sample(range(3 * HOUR), chance.randrange(6)))]:
                self.now = begun + delay
                self.commit()
            runs.append(self.calls())
            self.assertEqual(runs[-1][:3], ["tools/test", "tools/lint", "tools/site"])
        self.assertCountEqual(runs[:-2], groups)
        self.assertEqual(runs[-2:], runs[:2])

    def test_each_test_of_the_build_is_in_one_group(self):
        subjects = [subject for call in self.calls("--all") if call.startswith("tools/test --slow ")
                    for subject in call.split()[2:]]
        # From another folder, where ctest can't overwrite the files of the ctest that runs this.
        (self.root / "CTestTestfile.cmake").write_text(f"subdirs([[{Path(sys.argv[1]).resolve()}]])")
        tests = json.loads(self.call("ctest", "--show-only=json-v1").stdout)["tests"]
        self.assertIn("tidy.ci", [test["name"] for test in tests])
        for test in tests:
            labels = {one["name"]: one["value"] for one in test["properties"]}.get("LABELS", [])
            self.assertEqual(sum(map(subjects.count, labels)), 1, f"{test['name']}, with the labels {labels}")

    def test_running_each_ci_group_from_list_runs_the_same_commands_as_the_all_flag(self):
        groups = self.call(".ci/run", "--list").stdout.split()
        self.assertEqual([call for group in groups for call in self.calls(group)], self.calls("--all"))

    def test_an_unknown_group_is_refused_before_anything_runs(self):
        done = self.call(".ci/run", "lint", "asna")
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertIn("no group 'asna'", done.stderr)

    def test_a_failing_stage_does_not_stop_the_run_and_is_reported_last(self):
        done = self.call(".ci/run", "lint", "quick", FAILING="tools/lint ")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"(?s)called: tools/test.*\nthe cause\n.ci/run: FAILED [^\n]*tools/lint\n"
                                      r"\n.ci/run: \d+ s in all\nFAILED [^\n]*tools/lint\n")

    def test_the_last_lines_name_the_failed_tests_and_a_file_with_the_whole_output(self):
        self.calls("quick")
        self.assertEqual(list(self.root.glob("waybill-ci.*")), [])
        place, name = self.call(".ci/run", "quick", "lint", FAILING="tools/test ").stdout.splitlines()[-2:]
        self.assertEqual(name, "-------- FAILED: one test")
        self.assertIn("the cause", Path(place.split()[-1]).read_text())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
