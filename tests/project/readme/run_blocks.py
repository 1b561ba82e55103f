#!/usr/bin/env python3
"""run_blocks.py PAGE BIN: runs the blocks of a page in an empty folder, until one fails. README.md has the rules."""

import contextlib
import os
import signal
import sys
from pathlib import Path

from tests import ROOT
from tests.project.readme.addresses import Addresses, ports_of, reserve_port, stand_ins_of
from tests.project.readme.blocks import Fault, programs, read_blocks
from tests.project.readme.reader import Reader
from tests.project.readme.stand_ins import needs_shared_mysql, needs_shared_postgres, start_servers
from tests.project.readme.terminal import Terminal
from tests.project.readme.transcripts import Step, steps_of


def run(page: Path, steps: list[Step], programs_folder: Path, shared_mysql: str | None) -> None:
    with contextlib.ExitStack() as stack:
        ports = {port: reserve_port(stack) for port in ports_of(steps)}
        servers = start_servers(stack, steps, shared_mysql)
        environment = {**os.environ, **servers.environment, "WAYBILL_SOURCE": str(ROOT)}
        environment["PATH"] = f"{programs_folder}{os.pathsep}{environment['PATH']}"
        reader = Reader(Terminal(stack, environment), Addresses(servers.addresses | ports), servers.clients,
                        programs(page))
        for step in steps:
            print(f"--- {page.name}:{step.line} ({step.block.language} {step.block.mode}".rstrip() + ")",
                  step.text.rstrip(), sep="\n", flush=True)
            try:
                reader.follow(step)
            except Fault:
                print(reader.background_output(), flush=True)
                raise
    print(f"--- {len(steps)} steps passed")


def shared_servers(variable: str) -> list[str]:
    return os.environ.get(variable, "").split() or sys.exit(f"{variable} names no server; `tools/test` sets it")


def main() -> None:
    # Both unwind, so that the page's processes end too. An ignored SIGINT would also be inherited by them.
    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, signal.default_int_handler)
    page, programs_folder = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    try:
        steps = steps_of(read_blocks(page))
        if not steps:
            sys.exit(f"{page}: no block to run")
        stand_ins_of(steps)  # refuses before anything has started
        if needs_shared_postgres(steps):
            shared_servers("WAYBILL_TEST_POSTGRES")
        for url in shared_servers("WAYBILL_TEST_MYSQL") if needs_shared_mysql(steps) else [None]:
            run(page, steps, programs_folder, url)
    except Fault as fault:
        sys.exit(f"{page}:{fault}")


if __name__ == "__main__":
    main()
