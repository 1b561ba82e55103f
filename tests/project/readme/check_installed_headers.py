#!/usr/bin/env python3
"""check_installed_headers.py CMAKE BUILD: the installed headers are those of the manual, and what they include."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from tests import ROOT
from tests.project.readme.blocks import manual

HEADER = r"waybill/[\w/]+\.hpp"


def needed_headers() -> set[str]:
    sources = {str(path.relative_to(folder)): path
               for folder in ROOT.glob("*/include") for path in folder.rglob("*.hpp")}
    unread = [name for page in manual() for name in re.findall(HEADER, page.read_text(encoding="utf-8"))]
    needed: set[str] = set()
    while unread:
        name = unread.pop()
        if name not in needed and name in sources:
            unread += re.findall(rf'(?m)^#include "({HEADER})"', sources[name].read_text(encoding="utf-8"))
        needed.add(name)
    return needed


def installed_headers(cmake: str, build: str) -> set[str]:
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([cmake, "--install", build, "--component", "headers"], env={**os.environ, "DESTDIR": folder},
                       check=True, stdout=subprocess.DEVNULL)
        return {"waybill/" + str(path).rpartition("/waybill/")[2] for path in Path(folder).rglob("*.hpp")}


def main() -> None:
    needed, installed = needed_headers(), installed_headers(sys.argv[1], sys.argv[2])
    findings = [f"{name} is needed by the manual, but not installed" for name in sorted(needed - installed)]
    findings += [f"{name} is installed, but not needed by the manual" for name in sorted(installed - needed)]
    sys.exit("\n".join(f"tools/cmake/WaybillInstall.cmake: {finding}" for finding in findings) or 0)


if __name__ == "__main__":
    main()
