"""Compares the output that a page shows with the real output."""

import functools
import re
import socket

_HOST = rf"(?:app-1|{re.escape(socket.gethostname())})"
_CLOCK = r"\d\d:\d\d:\d\d(?:[.,]\d+)?(?:Z| UTC| GMT| ?[+-]\d\d(?::?\d\d)?(?!\d))?"
_SPAN = r"\d+(?:\.\d+)?(?: ?(?:ns|us|µs|ms|s|min|h)|[md]| (?:second|minute|hour|day)s?)"
_TIMED_KEY = r"(?:\w+_(?:us|ms|s)|\w*seconds)"

# What may differ from run to run, as (what stands before it, the value). A value on the page stands for any value of
# the same form. A bare number is a count, unless what stands before it says otherwise.
_VARYING = [(re.compile(f"(?:{before})$"), re.compile(value)) for before, value in [
    ("", rf"\d{{4}}-\d\d-\d\d[T ]{_CLOCK}"),
    ("", r"\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d)?(?!\d)"),
    ("", rf"\w{{3}}, \d\d \w{{3}} \d{{4}} {_CLOCK}"),  # HTTP
    ("", rf"\d\d/\w{{3}}/\d{{4}}[ :]{_CLOCK}"),  # access logs
    ("", _CLOCK),
    ("", r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"),
    ("", r"1[7-9]\d{8}(?:\d{3}){0,3}(?:\.\d+)?(?!\w)"),  # Unix time
    ("", rf"{_SPAN}(?: ?{_SPAN})*(?!\w)"),
    (rf'"{_TIMED_KEY}": ?|\b{_TIMED_KEY}=|_seconds(?:_sum)?(?:{{.*}})? ', r"-?\d+(?:\.\d+)?(?:e-?\d+)?(?![\w-])"),
    ("", rf"{_HOST}(?::\d+:[0-9a-f]{{8}})?(?!\w)"),  # a host, or a relay's name
    (r'(?i:\bpid"?[:=]? ?|\bprocess )|\bapp-1[ :]', r"\d+"),
    ("whsec_|v1,", r"[A-Za-z0-9+/]{20,}=*"),
    ("", r"[0-9a-f]{32,}(?!\w)"),
]]


def tidy(lines: list[str]) -> list[str]:
    """Without empty lines, and with single blanks."""
    return [" ".join(line.split()) for line in lines if line.strip()]


def _varying_at(line: str, start: int) -> re.Match[str] | None:
    if line[start - 1].isalnum() or line[start - 1] == ".":
        return None
    found = ((before, value.match(line, start)) for before, value in _VARYING)
    return next((match for before, match in found if match and before.search(line[:start])), None)


@functools.cache
def _pattern(shown: str) -> re.Pattern[str]:
    line, at, parts = f" {shown} ", 1, [" "]
    while at < len(line):
        if line.startswith(" … ", at - 1):
            part, at = "(?:.* )?", at + 2
        elif line[at] == "…":
            part, at = ".*", at + 1
        elif line.startswith("---", at):  # The rules of a table are as wide as its blanks.
            part, at = "---+", len(line) - len(line[at:].lstrip("-"))
        elif match := _varying_at(line, at):
            part, at = f"(?:{match.re.pattern})", match.end()
        else:
            part, at = re.escape(line[at]), at + 1
        parts.append(part)
    return re.compile("".join(parts))


def _ends(shown: list[str], real: list[str]) -> set[int]:
    """Each n for which `shown` describes the first n lines of `real`."""
    ends = {0}
    for line in tidy(shown):
        if line == "…":
            ends = set(range(min(ends), len(real) + 1)) if ends else set()
        else:
            ends = {end + 1 for end in ends if end < len(real) and _pattern(line).fullmatch(f" {real[end]} ")}
    return ends


def matches(shown: list[str], real: list[str]) -> bool:
    lines = tidy(real)
    return len(lines) in _ends(shown, lines)


def matching_start(shown: list[str], real: list[str]) -> int | None:
    """How many lines of tidy(real) the page shows, if it shows the start of the output."""
    return min(_ends(shown, tidy(real)), default=None)


def first_difference(shown: list[str], real: list[str]) -> str:
    lines, printed = tidy(shown), tidy(real)
    for count, line in enumerate(lines, 1):
        if not _ends(lines[:count], printed):
            return f"not printed at its place: {line}"
    rest = printed[max(_ends(lines, printed)):]
    return f"not on the page: {rest[0]}" if rest else ""
