#!/usr/bin/env python3
"""prepare.py FOLDER: writes the pages' C++ programs to FOLDER, and prints the CMake calls that build and test them."""

import sys
from pathlib import Path

from tests.project.readme.addresses import SERVERS, stand_ins_of
from tests.project.readme.blocks import Fault, name_of, pages, programs, read_blocks
from tests.project.readme.transcripts import steps_of


def private_servers(page: Path) -> list[str]:
    try:
        return [SERVERS[address] for address in stand_ins_of(steps_of(read_blocks(page)))]
    except Fault:  # It fails the page's test, not the build.
        return []


def main() -> None:
    folder = Path(sys.argv[1])
    for page in pages():
        for block, name in programs(page).items():
            path = folder / f"{name}.cpp"
            text = f'#line {block.line + 1} "{page}"\n{block.text}'
            if not path.is_file() or path.read_text(encoding="utf-8") != text:  # an untouched file is not built again
                path.write_text(text, encoding="utf-8")
            print(f"readme_program({name})")
        if any(block.runs for block in read_blocks(page)):
            print(f"readme_page({name_of(page)} [[{page}]] {' '.join(private_servers(page))})")


if __name__ == "__main__":
    main()
