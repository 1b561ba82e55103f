#!/usr/bin/env python3
"""check_tree.py [ROOT [MEMORY]]: the house rules over the source tree. Exit status 1 when one is broken.

The file MEMORY keeps the digests of the sources whose layout was right, so that clang-format reads only the others.
"""

import hashlib
import re
import shutil
import subprocess
import sys
from pathlib import Path

from tests import ROOT
from tests.project.tidy import rules

# The whole tree but what is built, downloaded or hidden.
SKIPPED = ("build", "__pycache__", "node_modules", "dist", "target")
GENERATED = "tools/clients/go/sql"
# Versions of clang-format break some lines differently, so only one of them can judge the tree: that of Debian 12.
FORMAT_VERSION = "14"


def read_tree(root):
    sources = []
    for folder in sorted(path for path in root.iterdir() if path.is_dir() and path.name in rules.FOLDERS):
        for path in sorted(folder.rglob("*")):
            relative = path.relative_to(root)
            is_made = set(relative.parts) & set(SKIPPED) or relative.is_relative_to(GENERATED)
            if path.is_file() and path.suffix in rules.CODE and not is_made:
                sources.append(rules.Source(relative.as_posix(), path.read_text(encoding="utf-8")))
    return sources


def root_folders(root):
    return {path.name for path in root.iterdir()
            if path.is_dir() and not path.name.startswith(".") and path.name not in SKIPPED}


def major_version(program: str) -> str:
    found = re.search(r"version (\d+)", subprocess.check_output([program, "--version"], text=True))
    return found[1] if found else "unknown"


def digests_of(root: Path, program: str, sources: list[rules.Source]) -> dict[str, str]:
    """Each one covers all that clang-format's verdict on that path depends on."""
    paths = [source.path for source in sources if source.is_cpp]
    styles = sorted({root / folder / ".clang-format" for path in paths for folder in Path(path).parents})
    judge = subprocess.check_output([program, "--version"], text=True)
    judge += str([(style, style.read_bytes()) for style in styles if style.exists()])
    return {path: hashlib.sha256(f"{judge} {path} ".encode() + (root / path).read_bytes()).hexdigest()
            for path in paths}


def check_format(root, sources, memory=None):
    program = shutil.which(f"clang-format-{FORMAT_VERSION}") or shutil.which("clang-format")
    if program is None:
        yield rules.Finding(".", 1, "clang-format is missing: run tools/setup quick")
        return
    if (version := major_version(program)) != FORMAT_VERSION:
        print(f"The layout is not checked: that takes clang-format {FORMAT_VERSION}, and this is {version}.")
        return
    digests = digests_of(root, program, sources)
    known = set(memory.read_text().split()) if memory and memory.exists() else set()
    files = [path for path, digest in digests.items() if digest not in known]
    if not files:
        return
    result = subprocess.run([program, "--dry-run", "-Werror", *files], cwd=root, capture_output=True, text=True,
                            check=False)
    wrong = {line.split(":", 1)[0] for line in result.stderr.splitlines() if ": error:" in line}
    for path in sorted(wrong):
        yield rules.Finding(path, 1, f"not formatted: {Path(program).name} -i {path}")
    if result.returncode != 0 and not wrong:
        yield rules.Finding(".", 1, f"clang-format failed: {result.stderr.strip()}")
    elif memory and result.returncode >= 0 and wrong <= set(files):  # Otherwise it may not have read them all.
        memory.write_text("\n".join(digest for path, digest in digests.items() if path not in wrong))


def main():
    root = Path(sys.argv[1] if len(sys.argv) > 1 else ROOT).resolve()
    sources = read_tree(root)
    if not any(source.is_cpp for source in sources):
        sys.exit(f"no sources under {root}")
    findings = [finding for check in rules.CHECKS for finding in check(sources)]
    readmes = {path.parent.name for path in root.glob("*/README.md")}
    findings += rules.check_folders(root_folders(root), readmes)
    findings += check_format(root, sources, Path(sys.argv[2]) if len(sys.argv) > 2 else None)
    for finding in sorted(findings):
        print(finding)
    print(f"{len(sources)} files, {len(findings)} findings")
    sys.exit(1 if findings else 0)


if __name__ == "__main__":
    main()
