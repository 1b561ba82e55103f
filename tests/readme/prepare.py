#!/usr/bin/env python3
"""prepare.py FOLDER: writes the pages' C++ programs to FOLDER, and prints the CMake calls that build and test them."""

import sys
from pathlib import Path

from blocks import name_of, pages, programs, read_blocks


def main():
    folder = Path(sys.argv[1])
    for page in pages():
        for block, name in programs(page).items():
            path = folder / f"{name}.cpp"
            text = f'#line {block.line + 1} "{page}"\n{block.text}'
            if not path.is_file() or path.read_text(encoding="utf-8") != text:  # an untouched file is not built again
                path.write_text(text, encoding="utf-8")
            print(f"readme_program({name})")
        if any(block.runs for block in read_blocks(page)):
            print(f"readme_page({name_of(page)} [[{page}]])")


if __name__ == "__main__":
    main()
