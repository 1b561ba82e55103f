"""The pages of the documentation, and their fenced blocks."""

import re
from dataclasses import dataclass
from pathlib import Path

from tests import ROOT

_FENCE = re.compile(r"^```(\w*) *([^\n`]*)\n(.*?)^```$", re.M | re.S)
_FILE = re.compile(r"(?://|#|<!--) File: (\S+)")
_SCRIPTS = ("console", "sh", "python", "sql", "mysql", "postgres")


class Fault(Exception):
    """What is wrong with a page, and on which line."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(f"{line}: {message}")


@dataclass(frozen=True)
class Block:
    language: str
    text: str
    line: int  # of the opening fence
    mode: str = ""  # what follows the language, such as "running"

    @property
    def file(self) -> str | None:
        """The path under which the block is saved, if it is a file."""
        if self.mode == "fragment":
            return None
        named = _FILE.match(self.text)
        return named[1] if named else "waybill.toml" if self.language == "toml" else None

    @property
    def is_program(self) -> bool:
        return self.language == "cpp" and self.mode != "fragment" and "int main(" in self.text

    @property
    def is_service(self) -> bool:
        """A program that waits for a signal runs beside the blocks that follow it."""
        return self.is_program and "StopOnSignals" in self.text

    @property
    def runs(self) -> bool:
        if self.is_program:
            return "broker_source(" not in self.text  # tests/integration/brokers runs that program
        return self.language in _SCRIPTS and self.mode != "fragment" and not self.file


def manual() -> list[Path]:
    """The pages for users, the root README first."""
    return [ROOT / "README.md", *sorted(set(ROOT.glob("docs/**/*.md")) - set(contributing()))]


def contributing() -> list[Path]:
    return sorted(ROOT.glob("docs/contributing/*.md"))


def pages() -> list[Path]:
    return manual() + contributing()


def name_of(page: Path) -> str:
    """A page for contributors has the file name of the user's page that it explains, so its test needs a prefix."""
    if page == ROOT / "docs/README.md":
        return "index"
    return f"contributing_{page.stem}" if page in contributing() else page.stem


def parse_blocks(text: str) -> list[Block]:
    return [Block(match[1], match[3], text.count("\n", 0, match.start()) + 1, match[2].strip())
            for match in _FENCE.finditer(text)]


def read_blocks(path: Path) -> list[Block]:
    return parse_blocks(path.read_text(encoding="utf-8"))


def read_prose(path: Path) -> str:
    """The text without its blocks; line numbers stay."""
    return _FENCE.sub(lambda match: "\n" * match.group().count("\n"), path.read_text(encoding="utf-8"))


def programs(page: Path) -> dict[Block, str]:
    """The name of the executable for each C++ program of the page."""
    blocks = [block for block in read_blocks(page) if block.is_program]
    return {block: f"readme_{name_of(page)}_{number}" for number, block in enumerate(blocks, 1)}
