"""failed_tests.py REPORT: prints what each failed test of ctest's JUnit report printed."""

import sys
from xml.etree import ElementTree

# Of a long output. Catch2 names a failure at the beginning, and Python's unittest at the end.
FIRST_LINES = 30
LAST_LINES = 90


def shortened(lines: list[str]) -> list[str]:
    left_out = len(lines) - FIRST_LINES - LAST_LINES
    if left_out <= 0:
        return lines
    return [*lines[:FIRST_LINES], f"[{left_out} more lines stand above, where the test ran]", *lines[-LAST_LINES:]]


for test in ElementTree.parse(sys.argv[1]).iterfind("testcase[@status='fail']"):
    print(f"\n-------- FAILED: {test.get('name')}", *shortened(test.findtext("system-out", "").splitlines()), sep="\n")
