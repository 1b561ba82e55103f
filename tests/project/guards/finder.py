"""Finds the guards of a C++ file, and rewrites the file so that each can be taken out at run time.

A guard is the condition of an `if` that leaves by return, continue, break or throw. Where `||` joins several, each of
them is one.
"""

import re
import zlib
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass

from tests.project.tidy.rules import with_text_masked

IF = re.compile(r"\bif\s*\(")
JUMP = re.compile(r"\s*(?:\[\[\w+\]\]\s*)?(?:return|continue|break|throw)\b")
DECLARATION = re.compile(r"\s*[\w:][\w:<>,*&\s]*[\s*&](\w+)\s*=(?!=)")


@dataclass(frozen=True)
class Guard:
    path: str
    line: int
    condition: str
    number: int  # The value of WAYBILL_GUARD that takes it out. Edits elsewhere in the file leave it as it is.
    begin: int
    end: int
    declared: str  # The variable that the condition declares, or "".

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.condition}"


def outermost(code: str, begin: int) -> Iterator[int]:
    """The places behind the bracket at `begin` that are in no further one, and last that of its partner."""
    depth = 0
    for at in range(begin + 1, len(code)):
        depth += (code[at] in "([{") - (code[at] in ")]}")
        if depth <= 0:
            yield at
        if depth < 0:
            return


def leaves(code: str, body: int) -> bool:
    """Whether the statement at `body` is a jump, or a block with one among its own statements."""
    block = re.compile(r"\s*\{").match(code, body)
    if not block:
        return bool(JUMP.match(code, body))
    ends = [at for at in outermost(code, block.end() - 1) if code[at] in ";}"][:-1]
    return any(JUMP.match(code, at) for at in [block.end(), *(end + 1 for end in ends)])


def conditions(code: str) -> Iterator[tuple[int, int, str]]:
    """Begin, end and declared variable of each guard."""
    for found in IF.finditer(code):
        *places, end = outermost(code, found.end() - 1)
        if not leaves(code, end + 1):
            continue
        begin = max((at + 1 for at in places if code[at] == ";"), default=found.end())
        places = [at for at in places if at >= begin]
        if declaration := DECLARATION.match(code, begin, end):
            yield begin, end, declaration[1]
            continue
        has_choice = any(code[at] == "?" for at in places)
        for split in [] if has_choice else [at for at in places if code.startswith("||", at)]:
            yield begin, split, ""
            begin = split + 2
        yield begin, end, ""


def find_guards(path: str, text: str) -> list[Guard]:
    guards = []
    seen: Counter[str] = Counter()
    for begin, end, declared in conditions(with_text_masked(text)):
        condition = " ".join(text[begin:end].split())
        seen[condition] += 1
        number = zlib.crc32(f"{path} {condition} {seen[condition]}".encode())
        line = text.count("\n", 0, end - len(text[begin:end].lstrip())) + 1
        guards.append(Guard(path, line, condition, number, begin, end, declared))
    return guards


def with_switches(text: str, guards: list[Guard], header: str) -> str:
    """The text with each guard wrapped in the function of `header`. Line numbers stay."""
    insertions = []
    for guard in guards:
        call = f" ::waybill_guards::applies<{guard.number}UL>(static_cast<bool>("
        if guard.declared:
            insertions.append((guard.end, f";{call}{guard.declared}))"))
        else:
            insertions += [(guard.begin, call), (guard.end, "))")]
    for at, inserted in sorted(insertions, reverse=True):
        text = text[:at] + inserted + text[at:]
    return f'#include "{header}"\n#line 1\n{text}' if guards else text
