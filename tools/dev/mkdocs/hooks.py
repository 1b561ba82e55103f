"""Lets MkDocs read the manual as it is written for GitHub."""

import re
from pathlib import Path
from typing import Any

LINK = re.compile(r"\[([^]]+)\]\(([\w/-]+\.md)\)")
FENCE = re.compile(r"^(```\w*)[^\n]*(\n.*?^```)$", re.MULTILINE | re.DOTALL)
# A search should find a guide before a page for contributors.
CONTRIBUTORS_WEIGHT = 0.3


def _entries(section: str, folder: str = "") -> list[dict[str, Any]]:
    """A row of a table whose first cell has no link becomes a group."""
    entries: list[dict[str, Any]] = []
    for line in section.splitlines():
        pages = [{_label(title): folder + path} for title, path in LINK.findall(line)]
        group = re.match(r"\| ([^[|]+) \|", line)
        entries += [{_label(group[1]): pages}] if pages and group else pages
    return entries


def _label(text: str) -> str:
    return text if text.startswith("systemd") else text[0].upper() + text[1:]


def on_config(config: Any) -> None:
    """The navigation has a tab for each section of the contents page that lists whole pages."""
    _, *sections = Path(config.docs_dir, "README.md").read_text(encoding="utf-8").split("\n## ")
    tabs = {text.splitlines()[0]: _entries(text) for text in sections}
    for_contributors = Path(config.docs_dir, "contributing/README.md").read_text(encoding="utf-8")
    tabs["Contributing"] += _entries(for_contributors, "contributing/")
    config.nav = [{"Contents": "README.md"}, *({title: entries} for title, entries in tabs.items() if entries)]


def _adapt_prose(text: str) -> str:
    """Python-Markdown continues a list item only at four spaces, and shows the backslash of an escaped bar."""
    text = re.sub(r"(?m)^ {2,3}(?=\S)", "    ", text)
    return re.sub(r"`[^`\n]+`", lambda code: code[0].replace(r"\|", "|"), text)


def on_page_markdown(markdown: str, page: Any, **_: Any) -> str:
    """Also drops what a block's label says to the tests, such as the second word of `console running`."""
    if page.file.src_uri.startswith("contributing/"):
        page.meta["search"] = {"boost": CONTRIBUTORS_WEIGHT}
    parts = FENCE.split(markdown)  # prose, label, code, prose, and so on
    parts[::3] = map(_adapt_prose, parts[::3])
    return "".join(parts)
