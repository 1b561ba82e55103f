#!/usr/bin/env python3
"""check_tables.py WAYBILL: the pages' tables of URL options and verbs agree with what the program says about itself."""

import json
import re
import subprocess
import sys
from pathlib import Path

from blocks import manual, read_prose

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE  # noqa: E402


def say(program, *arguments):
    return subprocess.run([program, *arguments], capture_output=True, text=True, timeout=PATIENCE, check=True).stdout


def rows_under(heading, text):
    """The rows, as lists of cells, of all tables whose first heading matches."""
    for table in re.findall(r"(?:^\|.*\n)+", text, re.M):
        rows = [[cell.strip() for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in table.splitlines()]
        if re.search(heading, rows[0][0]):
            yield from rows[2:]


def names_in(cell):
    """The first word of each code span."""
    return re.findall(r"`([\w-]+)[^`]*`", cell)


def check_urls(program, text):
    for line in say(program, "urls", "--json").splitlines():
        entry = json.loads(line)
        if f"`{entry['scheme']}:" not in text:
            yield f"no page names the {entry['kind']} {entry['scheme']}:"
        scheme = entry["scheme"].removesuffix("+ipc")
        real = {(option["name"], option["default"]) for option in entry["options"]}
        written = {(name, row[1].strip("`"))
                   for row in rows_under(rf"`{re.escape(scheme)}:`.* option$", text) for name in names_in(row[0])}
        for name, default in sorted(real ^ written):
            where = "the pages" if (name, default) in real else "`waybill urls`"
            yield f"{entry['scheme']}: option {name} with default '{default}' is not in {where}"


def check_verbs(program, text):
    real = set(re.findall(r"^  (?!waybill )([a-z]+) +\S", say(program, "help"), re.M))
    written = {verb: names_in(row[-1]) for row in rows_under("^Verb$", text) for verb in names_in(row[0])}
    for verb in sorted(real ^ written.keys()):
        yield f"the verb {verb} is not in {'the pages' if verb in real else '`waybill help`'}"
    for verb in sorted(real & written.keys()):
        flags = re.findall(r"--[\w-]+", say(program, verb, "--help"))
        yield from (f"{verb} has no flag {flag}" for flag in written[verb] if flag not in flags)


def main():
    program = sys.argv[1]
    text = "\n".join(read_prose(page) for page in manual())
    sys.exit("\n".join([*check_urls(program, text), *check_verbs(program, text)]) or 0)


if __name__ == "__main__":
    main()
