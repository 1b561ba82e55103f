"""What a page tells its reader to do, and what it says they will see."""

import re
from dataclasses import dataclass

from tests.project.readme.blocks import Block, Fault

_MODES = re.compile(r"|repeated|running|(continued|stopped)( [1-9]\d*)?")
_HERE_DOCUMENT = re.compile(r"(?<!<)<<-? *['\"]?([A-Za-z_]\w*)")
_QUOTED = re.compile(r"'[^']*'|\"(?:\\.|[^\"\\])*\"")
_READERS = re.compile(r"waybill (list|show|stats|check|who|doctor)\b|(cat|ls)\b|kcat\b.* -C\b"
                      r"|curl\b(?!.* (-[a-zA-Z]*[dFTX]|--(data|json|form|request|upload-file)))")
_SQL_CLIENTS = re.compile(r"(sqlite3|psql|mysql|mariadb)\b")
_FILTERS = re.compile(r"(jq|head|tail|wc|sort|cut|column)\b|python3 -m json.tool")


@dataclass
class Step:
    """A file to save, or something to run or to wait for."""

    block: Block
    line: int
    text: str  # the command, the script or the file
    shown: list[str] | None = None  # the output on the page; None if it is not compared

    @property
    def is_repeated(self) -> bool:
        if self.block.language == "console":
            return self.block.mode == "repeated" or only_reads(self.text)
        return self.block.language in ("sql", "mysql", "postgres") and only_selects(self.text)


def only_selects(sql: str) -> bool:
    words = set(re.findall(r"\w+", re.sub(r"--\s.*", "", sql).upper()))
    return "SELECT" in words and not words & {"INSERT", "UPDATE", "DELETE", "CREATE", "ALTER", "DROP", "GRANT", "CALL"}


def only_reads(command: str) -> bool:
    """Whether the command can be repeated without changing anything."""
    bare = _QUOTED.sub("''", command.replace("\\\n", " ")).split("\n")[0]
    if re.search(r"[;&>]", bare):
        return False
    first, *filters = (part.strip() for part in re.sub(r"^(\w+=\S* +)+", "", bare).split("|"))
    reads = only_selects(command) if _SQL_CLIENTS.match(first) else _READERS.match(first)
    return bool(reads) and all(_FILTERS.match(part) for part in filters)


def _is_unfinished(command: str) -> bool:
    if here := _HERE_DOCUMENT.search(command):
        return here[1] not in (line.strip() for line in command.split("\n")[1:])
    return command.endswith("\\")


def _commands(block: Block) -> list[Step]:
    steps: list[Step] = []
    shown: list[str] = []
    for number, line in enumerate(block.text.splitlines(), block.line + 1):
        if steps and _is_unfinished(steps[-1].text):
            steps[-1].text += f"\n{line}"
        elif line.startswith("$ "):
            shown = []
            steps.append(Step(block, number, line[2:], shown))
        elif steps:
            shown.append(line)
        else:
            raise Fault(number, "a console block begins with `$ `")
    if steps and _is_unfinished(steps[-1].text):
        raise Fault(steps[-1].line, "the command has no end")
    return steps


def _transcript(block: Block) -> list[Step]:
    lines = block.text.splitlines()
    if block.mode.startswith("continued"):
        if not lines or lines[0].startswith("$ "):
            raise Fault(block.line, "`console continued` has output, and no command")
        return [Step(block, block.line, "", lines)]
    if block.mode.startswith("stopped"):
        if lines[:1] != ["^C"]:
            raise Fault(block.line, "`console stopped` begins with the line ^C")
        return [Step(block, block.line, "", lines[1:])]
    steps = _commands(block)
    if block.mode == "running" and len(steps) != 1:
        raise Fault(block.line, "`console running` has one command")
    return steps


def steps_of(blocks: list[Block]) -> list[Step]:
    """Files after the last thing that runs are left out, since nothing reads them."""
    steps: list[Step] = []
    for before, block in zip([None, *blocks], blocks, strict=False):
        if block.mode not in ("", "fragment") and not (block.language == "console" and _MODES.fullmatch(block.mode)):
            raise Fault(block.line, f"unknown kind of block: {block.language} {block.mode}")
        if block.language == "output":
            if not before or not before.runs or before.language == "console":
                raise Fault(block.line, "`output` follows a block that runs and is no console block")
            steps[-1].shown = block.text.splitlines()
        elif block.language == "console" and block.runs:
            steps += _transcript(block)
        elif block.runs or block.file:
            steps.append(Step(block, block.line, block.text))
    while steps and not steps[-1].block.runs:
        steps.pop()
    return steps
