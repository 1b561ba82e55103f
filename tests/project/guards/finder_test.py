"""What counts as a guard, and that a rewritten program loses exactly the one that is named."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from tests.project.guards.finder import find_guards, with_switches

PROGRAM = """#include <cstdio>
const char* named(int n) { return n == 3 ? "three" : nullptr; }
constexpr int sign(int n) { if (n < 0) return -1; return 1; }
static_assert(sign(-1) == -1);
int main() {
  for (int n = 0; n < 5; ++n) {
    if (n == 1 ||
        n == 2) continue;
    if (const char* name = named(n)) { (void)name; continue; }
    std::printf("%d", n);
  }
}
"""


def found(code):
    return [guard.condition for guard in find_guards("a.cpp", code)]


class Finder(unittest.TestCase):
    def test_only_an_if_that_returns_throws_or_breaks_is_a_guard(self):
        self.assertEqual(found("if (a) return; if (b) f(); if (c) { f(); throw x; } if (d) { if (e) break; }"),
                         ["a", "c", "e"])

    def test_each_side_of_an_or_is_a_separate_guard(self):
        self.assertEqual(found("if (a && b || f(c || d)) return;"), ["a && b", "f(c || d)"])
        self.assertEqual(found("if (a || b ? c : d) return;"), ["a || b ? c : d"])
        self.assertEqual(found("if (auto x = a || b; x || c) return;"), ["x", "c"])

    def test_guards_are_not_found_in_comments_or_string_literals(self):
        self.assertEqual(found('// if (a) return;\nif (s == ")||" || c == \')\') return;'), ['s == ")||"', "c == ')'"])

    def test_a_guard_keeps_its_number_when_other_code_is_edited(self):
        before, after = find_guards("a.cpp", "if (a) return;"), find_guards("a.cpp", "if (b) return;\nif (a) return;")
        self.assertEqual((before[0].number, after[1].line), (after[1].number, 2))

    def test_an_instrumented_program_can_disable_one_guard_and_traces_those_that_fired(self):
        guards = find_guards("a.cpp", PROGRAM)
        self.assertEqual([guard.line for guard in guards], [3, 7, 8, 9])
        with tempfile.TemporaryDirectory() as folder:
            program, trace = Path(folder, "a"), Path(folder, "trace")
            text = with_switches(PROGRAM, guards, str(Path(__file__).with_name("switch.hpp")))
            subprocess.run(["g++", "-std=c++20", "-xc++", "-", "-o", program], input=text, text=True, check=True)
            trace.touch()

            def printed(**variables):
                return subprocess.check_output([program], env=os.environ | variables, text=True)

            self.assertEqual(printed(WAYBILL_GUARD_TRACE=str(trace)), "04")
            self.assertEqual(trace.read_text().split(), [str(guard.number) for guard in guards[1:]])
            without = [printed(WAYBILL_GUARD=str(guard.number)) for guard in guards]
            self.assertEqual(without, ["04", "014", "024", "034"])


if __name__ == "__main__":
    unittest.main()
