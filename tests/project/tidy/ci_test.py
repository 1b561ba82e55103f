"""ci_test.py BUILD: what .ci/run chooses and reports, in a repository whose tools only say how they were called."""

import json
import os
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests import ROOT

TOOL = """#!/bin/sh
echo "called: $0 $*"
echo $(($(date) + 60 * $(case "$0 $*" in $SLOW) echo $MINUTES ;; *) echo 0 ;; esac))) >clock
[ "$0 $*" != "$FAILING" ] || { echo "-------- FAILED: one test"; echo "the cause" >&2; exit 1; }
"""


class Ci(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name in (".ci/run", ".ci/order.py", ".ci/paths.txt", "tests/subjects.txt"):
            (self.root / name).parent.mkdir(exist_ok=True)
            shutil.copy(ROOT / name, self.root / name)
        for name in ("tools/test", "tools/dev/lint", "tools/site", "tools/device",
                     "tests/project/tidy/compile_alone.py"):
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).write_text(TOOL)
            (self.root / name).chmod(0o755)
        # The clock stands still, unless a call that fits the pattern SLOW moves it by MINUTES.
        (self.root / "clock").write_text("0")
        (self.root / "date").write_text("#!/bin/sh\ncat clock\n")
        (self.root / "date").chmod(0o755)
        self.call("git", "init", "--quiet").check_returncode()
        self.now = 1_700_000_000
        self.commit("LICENSE")

    def call(self, *words, **environment):
        environment |= {"PATH": f"{self.root}:{os.environ['PATH']}", "GIT_CONFIG_GLOBAL": "/dev/null",
                        "TMPDIR": str(self.root)}
        return subprocess.run(words, cwd=self.root, env=environment, capture_output=True, text=True, check=False)

    def commit(self, *paths):
        self.now += 24 * 3600
        for path in paths:
            (self.root / path).parent.mkdir(parents=True, exist_ok=True)
            (self.root / path).write_text(str(self.now))
        self.call("git", "add", *paths).check_returncode()
        self.call("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--message=change",
                  GIT_COMMITTER_DATE=f"{self.now} +0000").check_returncode()

    def order(self):
        return [line.split()[0] for line in self.call(".ci/run", "--order").stdout.splitlines()]

    def calls(self, *words):
        done = self.call(".ci/run", *words)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return [call.strip() for call in re.findall("^called: (.*)", done.stdout, re.MULTILINE)]

    def test_the_groups_of_changed_paths_come_first_and_newer_commits_count_more(self):
        self.commit("tools/clients/go/outbox.go")
        self.commit("tests/trials/cluster/galera_test.py", "docs/reference/mysql.md")
        self.assertEqual(self.order()[:2], ["servers", "clients"])
        self.commit("backends/src/sqlite/salvage/plan.cpp", *(f"backends/src/sqlite/{n}.cpp" for n in range(9)))
        self.assertEqual(self.order()[:4], ["failures", "servers", "clients", "device"])
        self.assertCountEqual(self.order(), self.call(".ci/run", "--list").stdout.split()[2:])

    def test_a_failing_group_stays_picked_when_days_pass_and_commits_concern_no_group(self):
        self.commit("tests/trials/device/size_test.py")
        before = self.order()
        for _ in range(60):
            self.commit("CHANGELOG.md")
        self.assertEqual(self.order(), before)
        done = self.call(".ci/run", FAILING="tools/device check", SLOW="tools/test ", MINUTES="60")
        self.assertEqual(done.returncode, 1)

    def test_the_groups_that_no_change_calls_for_take_turns(self):
        seconds = []
        for _ in self.order()[1:]:
            self.commit("tools/clients/go/outbox.go")
            seconds.append(self.order()[1])
        self.assertCountEqual(["clients", *seconds], self.order())

    def test_a_run_takes_as_many_groups_as_fit_and_names_the_others(self):
        self.commit("tests/trials/cluster/a.py", "tests/trials/cluster/b.py", "tools/clients/c.go")
        self.commit("tests/trials/cluster/a.py", "tests/stores/contract/d.cpp")
        order = self.order()
        for slow, minutes, count in (("*", 0, len(order)), ("tools/test ", 30, 1), ("tools/test ", 60, 1),
                                     ("*--slow*", 15, 3), ("*--slow*", 20, 2), ("*--slow*", 26, 1)):
            said = self.call(".ci/run", SLOW=slow, MINUTES=str(minutes)).stdout
            self.assertEqual(re.findall(r"(?m)^picked: (\w+)", said), order[:count], (slow, minutes))
            self.assertEqual(re.findall(r"(?m)^LEFT OUT for lack of time: (\w+)", said), order[count:])
            self.assertEqual([call.strip() for call in re.findall("(?m)^called: (.*)", said)],
                             self.calls("quick", "lint", *order[:count]))
            self.assertRegex(said, r"picked: servers +changes to tests/trials/cluster/\n")

    def test_every_tracked_path_has_an_entry_and_every_entry_a_path(self):
        script = runpy.run_path(str(ROOT / ".ci/order.py"))
        mapping = script["read_mapping"]()
        listed = subprocess.run(["git", "ls-files"], cwd=ROOT, capture_output=True, text=True, check=False)
        if listed.returncode != 0:
            self.skipTest("the sources are no checkout")
        starts = {path: script["start_of"](path, mapping) for path in listed.stdout.splitlines()}
        self.assertEqual([path for path, start in starts.items() if not start], [])
        self.assertEqual(set(mapping) - set(starts.values()), set())
        self.assertEqual([path for path, start in starts.items() if not mapping[start]
                          and path.endswith((".cpp", ".hpp", ".sql", ".py", ".java", ".go", ".js", ".ts"))
                          and not path.startswith((".ci/", "tests/project/lint/"))], [])
        self.assertCountEqual(set().union(*mapping.values()), self.order())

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
        done = self.call(".ci/run", "lint", "quick", FAILING="tools/dev/lint ")
        self.assertEqual(done.returncode, 1)
        self.assertRegex(done.stdout, r"(?s)called: tools/test.*\nthe cause\n.ci/run: FAILED [^\n]*tools/dev/lint\n"
                                      r"\n.ci/run: \d+ s in all\nFAILED [^\n]*tools/dev/lint\n")

    def test_the_last_lines_name_the_failed_tests_and_a_file_with_the_whole_output(self):
        self.calls("quick")
        self.assertEqual(list(self.root.glob("waybill-ci.*")), [])
        place, name = self.call(".ci/run", "quick", "lint", FAILING="tools/test ").stdout.splitlines()[-2:]
        self.assertEqual(name, "-------- FAILED: one test")
        self.assertIn("the cause", Path(place.split()[-1]).read_text())


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
