#!/usr/bin/env python3
"""old_standard_test.py COMPILER: below C++20, each public header gives one error, and that names the cause.

Clang 14 is tried too where it is installed.
"""

import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests import ROOT

FOLDERS = sorted(ROOT.glob("*/include"))
HEADERS = [path.relative_to(folder) for folder in FOLDERS for path in sorted(folder.rglob("*.hpp"))
           if "detail" not in path.relative_to(folder).parts]
COMPILER = sys.argv[1]


class OldStandard(unittest.TestCase):
    def check(self, header: Path, compiler: str, *flags: str) -> None:
        with self.subTest(header=header, compiler=compiler, flags=flags), tempfile.TemporaryDirectory() as drivers:
            Path(drivers, "mysql.h").touch()
            command = [compiler, *flags, *(f"-I{folder}" for folder in (*FOLDERS, drivers)), "-x", "c++", "-"]
            result = subprocess.run(command, input=f"#include <{header}>\n", stdout=subprocess.DEVNULL,
                                    stderr=subprocess.PIPE, text=True, check=False)
            errors = [line for line in result.stderr.splitlines() if "error: " in line]
            self.assertEqual(len(errors), 1, result.stderr[:2000])
            self.assertIn("Waybill needs C++20: compile with -std=c++20", errors[0])

    def test_every_public_header_reports_a_too_old_cpp_standard(self) -> None:
        """The preprocessor is enough for that, and much quicker than the compiler."""
        self.assertGreater(len(HEADERS), 50)
        for header in HEADERS:
            self.check(header, COMPILER, "-std=c++17", "-E")

    def test_a_too_old_cpp_standard_gives_only_that_one_compiler_error(self) -> None:
        for compiler in {COMPILER, shutil.which("clang++-14") or COMPILER}:
            for standard in ("-std=c++11", "-std=gnu++17"):
                for header in ("waybill/backends/testing.hpp", "waybill/transports/handler_relay.hpp"):
                    self.check(Path(header), compiler, standard, "-fsyntax-only")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
