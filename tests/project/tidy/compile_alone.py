#!/usr/bin/env python3
"""Checks that each source of the libraries and the command compiles alone. Call it from the project's root.

Every other build reads many sources as one unit, where one may use what another has included. Which sources share a
unit depends on the switches, so such a source fails only for some user. Only the front end runs, to save time.
"""

import json
import os
import shlex
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BUILD = Path("build/alone")


def compiles(entry):
    done = subprocess.run(["ccache", *shlex.split(entry["command"]), "-fsyntax-only"], cwd=entry["directory"],
                          capture_output=True, text=True, check=False)
    if done.returncode != 0:
        print(f"FAILED: {entry['file']}\n{done.stderr[:3000]}", flush=True)
    return done.returncode == 0


def main():
    subprocess.run(["tools/setup", "build"], check=True)
    subprocess.run(["cmake", "--preset", "editor", "-B", BUILD, "-DWAYBILL_BUILD_TESTS=OFF"], check=True)
    subprocess.run(["cmake", "--build", BUILD, "--target", "waybill_generated_headers"], check=True)
    entries = {entry["file"]: entry for entry in json.loads((BUILD / "compile_commands.json").read_text())
               if not Path(entry["file"]).is_relative_to(BUILD.resolve())}  # Generated sources are not there yet.
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(compiles, entries.values()))
    print(f"{results.count(True)} sources compile alone, {results.count(False)} do not")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
