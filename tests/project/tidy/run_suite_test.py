"""run_suite_test.py [FAULTY SANITIZERS]: what support/run_suite.sh must not call green, on suites of one test."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests import ROOT

RUN_SUITE = ROOT / "tests/support/run_suite.sh"


def run(script, **environment):
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "CTestTestfile.cmake").write_text(
            f"add_test(one sh -c [[{script}]])\nset_tests_properties(one PROPERTIES SKIP_RETURN_CODE 77)\n")
        return subprocess.run([RUN_SUITE, ""], cwd=folder, env={"PATH": os.environ["PATH"], **environment},
                              capture_output=True, text=True, errors="replace", check=False)


class Verdict(unittest.TestCase):
    def test_a_failing_test_fails_the_run(self):
        self.assertNotEqual(run("false").returncode, 0)

    def test_the_output_of_a_failed_test_comes_after_that_of_ctest(self):
        after_ctest = run(r"seq 1000; printf 'expected <2> \033[0m\377\n'; false").stdout.split("tests FAILED:")[1]
        self.assertRegex(after_ctest, r"(?s)FAILED: one\n1\n2\n.*\n1000\nexpected <2> .*\n0 passed, 1 failed")
        self.assertLess(len(after_ctest.splitlines()), 200)

    def test_a_skipped_test_is_reported_and_fails_only_in_ci(self):
        by_hand = run("exit 77")
        self.assertEqual(by_hand.returncode, 0)
        self.assertIn("(Skipped)", by_hand.stdout)
        self.assertEqual(run("exit 77", CI="true").returncode, 1)

    def test_seeds_are_fixed_in_ci_only(self):
        self.assertEqual(run('test "$WAYBILL_TEST_SEED $RC_PARAMS" = "1 seed=1 "', CI="true").returncode, 0)
        self.assertEqual(run('test -z "$WAYBILL_TEST_SEED$RC_PARAMS"').returncode, 0)


class Reports(unittest.TestCase):
    def test_a_sanitizer_report_fails_the_run_even_if_its_test_passes(self):
        faults = {"address": "heap-buffer-overflow", "undefined": "signed integer overflow", "thread": "data race"}
        for sanitizer in sys.argv[2].split(","):
            done = run(f"'{sys.argv[1]}' {sanitizer} 2>/dev/null; true")
            self.assertIn("100% tests passed", done.stdout)
            self.assertIn(faults[sanitizer], done.stdout)
            self.assertEqual(done.returncode, 1)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], "Reports" if sys.argv[1:] else "Verdict"])
