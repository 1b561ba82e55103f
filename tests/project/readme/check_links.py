#!/usr/bin/env python3
"""check_links.py: the files, headings and source paths that the documentation names exist.

Also, the pages that sources name exist, and the manual keeps the rules that README.md lists.
"""

import functools
import os
import re
import sys
from pathlib import Path

from tests import ROOT
from tests.project.readme.blocks import Fault, contributing, manual, name_of, pages, read_blocks, read_prose
from tests.project.readme.transcripts import steps_of

FOLDERS = ("backends", "core", "docs", "fuzz", "sql", "tests", "tools", "transports")
MANUAL = ROOT / "docs"
CHANGELOG = ROOT / "CHANGELOG.md"
GUIDES = [CHANGELOG, ROOT / "CONTRIBUTING.md", ROOT / "SECURITY.md"]
LINK = re.compile(r"\]\((?!\w+:)([^)#]*)#?([^)]*)\)")
SOURCE = re.compile(rf"`((?:{'|'.join(FOLDERS)}|src|include|waybill)/[\w./@-]+)[` ]")
PAGE = re.compile(r"(?:(?<![\w/-])|(?<=waybill/)|(?<=\./))(docs/[\w/-]+\.md)(?:#([\w-]+))?")
README_LINKS = 20
PROCESSOR = re.compile(r"\b(Xeon|EPYC|Ryzen|Graviton|Neoverse|Core i[3579])\b")
# What a test would type, and a user would not.
SHELL_OF_A_TEST = re.compile(r"\| *grep\b|\|\| *true\b|\$\((cat |<)\S*port\)|\.pid\b|\$!"
                             r"|(?:^|[;&|] *|\b(?:do|then) +)(?:! *)?(?:until|sleep|test|kill|assert)(?= )")
ASSERTION = re.compile(r"^\s*assert\b")
PAGES_ABOUT_TESTS = [MANUAL / "start/testing.md"]


@functools.cache
def anchors(page):
    """As GitHub derives them from headings."""
    headings = re.findall(r"^#+ (.*)", read_prose(page), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_page(page):
    bases = [ROOT, page.parent, *ROOT.glob("*/include")]
    for number, line in enumerate(read_prose(page).splitlines(), 1):
        where = f"{page.relative_to(ROOT)}:{number}"
        for path, anchor in LINK.findall(re.sub(r"`[^`]*`", "", line)):
            target = page.parent / path if path else page
            if not target.exists():
                yield f"{where}: no file {path}"
            elif page.is_relative_to(MANUAL) and not target.resolve().is_relative_to(MANUAL):
                yield f"{where}: {path} is not installed with the manual; name it in a code span instead"
            elif anchor and anchor not in anchors(target):
                yield f"{where}: no heading {path}#{anchor}"
        for path in SOURCE.findall(line) if page != CHANGELOG else ():  # That names files which are gone.
            # A name without a suffix may stand for a header and its source.
            if not any((base / name).exists() for base in bases for name in (path, f"{path}.hpp")):
                yield f"{where}: no file {path}"


def check_contents(index: Path, expected: list[Path]) -> list[str]:
    """A link to a section does not count, because the site's navigation leaves it out."""
    links = LINK.findall(read_prose(index) if index.exists() else "")
    linked = {(index.parent / path).resolve() for path, anchor in links if not anchor}
    return [f"{index.relative_to(ROOT)}: no link to {page.relative_to(ROOT)}" for page in expected
            if page.is_relative_to(MANUAL) and page not in linked | {index}]


def check_index():
    for_contributors = MANUAL / "contributing/README.md"
    yield from check_contents(MANUAL / "README.md", [*manual(), for_contributors])
    yield from check_contents(for_contributors, contributing())
    rows = [line for line in read_prose(ROOT / "README.md").splitlines() if line.startswith("|")]
    if (count := "".join(rows).count("](")) > README_LINKS:
        yield f"README.md: {count} links in its table; more than {README_LINKS} belong in docs/README.md"
    names = [name_of(page) for page in pages()]
    yield from (f"two pages have the test readme.{name}" for name in sorted(set(names)) if names.count(name) > 1)


def check_examples(page):
    for step in steps_of(read_blocks(page)):
        is_shell = step.block.language in ("console", "sh")
        if not step.block.runs or (not is_shell and page in PAGES_ABOUT_TESTS):
            continue
        for line in step.text.splitlines():
            if (SHELL_OF_A_TEST if is_shell else ASSERTION).search(line.strip()):
                yield f"{page.relative_to(ROOT)}:{step.line}: a line of a test; show the output instead: {line.strip()}"


def check_users_page(page):
    try:
        yield from check_examples(page)
    except Fault as fault:
        yield f"{page.relative_to(ROOT)}:{fault}"
    if page != MANUAL / "reference/performance.md":
        for number, line in enumerate(page.read_text(encoding="utf-8").splitlines(), 1):
            if found := PROCESSOR.search(line):
                yield f"{page.relative_to(ROOT)}:{number}: {found[0]} belongs in docs/reference/performance.md"


def sources():
    """Found without git, which an unpacked archive lacks."""
    yield from (path for path in sorted(ROOT.iterdir()) if path.is_file())
    for top in (*FOLDERS, ".ci"):
        for folder, folders, names in os.walk(ROOT / top):
            folders[:] = sorted(set(folders) - {"node_modules", "target", "__pycache__", "corpus"})
            yield from (Path(folder, name) for name in sorted(names))


def check_mentions(source):
    content = source.read_bytes() if source.is_file() else b""
    if b"docs/" not in content:
        return
    for number, line in enumerate(content.decode(errors="replace").splitlines(), 1):
        for path, anchor in PAGE.findall(line):
            if not (ROOT / path).is_file():
                yield f"{source.relative_to(ROOT)}:{number}: no file {path}"
            elif anchor and anchor not in anchors(ROOT / path):
                yield f"{source.relative_to(ROOT)}:{number}: no heading {path}#{anchor}"


def check_headers():
    reference = read_prose(MANUAL / "reference/cpp.md") + read_prose(MANUAL / "contributing/cpp.md")
    headers = [path.relative_to(folder) for folder in ROOT.glob("*/include") for path in folder.rglob("*.hpp")]
    return [f"docs/reference/cpp.md: the public header {header} is not named" for header in sorted(headers)
            if "detail" not in header.parts and f"`{header}`" not in reference]


def main():
    readmes = [path for folder in FOLDERS for path in sorted((ROOT / folder).rglob("README.md"))
               if "node_modules" not in path.parts]
    findings = [finding for page in pages() + readmes + GUIDES for finding in check_page(page)]
    findings += [finding for page in manual() for finding in check_users_page(page)]
    findings += [finding for source in sources() for finding in check_mentions(source)]
    sys.exit("\n".join(dict.fromkeys([*findings, *check_index(), *check_headers()])) or 0)


if __name__ == "__main__":
    main()
