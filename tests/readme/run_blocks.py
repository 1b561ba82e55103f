#!/usr/bin/env python3
"""run_blocks.py PAGE BIN: runs the blocks of a page in an empty folder, until one fails. README.md has the rules."""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

from blocks import ROOT, programs, read_blocks

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from testkit import PATIENCE  # noqa: E402


class Shop:
    """A database on a server, gone at the end."""

    def __init__(self, url, purpose="readme"):
        self.server = urlsplit(url)
        self.name = f"waybill_{purpose}_{os.getpid()}"
        self.url = urlunsplit(self.server._replace(path=f"/{self.name}"))

    def client(self, sql, database=""):
        server = self.server
        return ["mariadb", f"--host={server.hostname}", f"--port={server.port or 3306}", f"--user={server.username}",
                f"--password={server.password}", "--default-character-set=utf8mb4", f"--execute={sql}",
                *([database] if database else [])]

    def __enter__(self):
        subprocess.run(self.client(f"CREATE DATABASE {self.name} CHARACTER SET utf8mb4"), check=True)
        return self

    def __exit__(self, *_):
        subprocess.run(self.client(f"DROP DATABASE {self.name}"), check=True)

    def environment(self):
        return {"SHOP": self.url, "SHOP_PORT": str(self.server.port or 3306), "SHOP_DATABASE": self.name}


class PostgresShop(Shop):
    """An empty database on the server of WAYBILL_TEST_POSTGRES."""

    def client(self, sql, database=""):
        folder = subprocess.check_output([ROOT / "tools/postgres-server", "bindir"], text=True).strip()
        return [Path(folder, "psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", f"--command={sql}",
                self.url if database else self.server.geturl()]

    def __enter__(self):
        subprocess.run(self.client(f"CREATE DATABASE {self.name}"), check=True)
        return self

    def environment(self):
        return {"PG_STORE": self.url}


def command_for(block, page, shop):
    if block.language == "sh":
        return ["bash", "-euo", "pipefail", "-c", block.text]
    if block.language == "python":
        return [sys.executable, "-c", block.text]
    if block.language == "sql":
        return ["sqlite3", "-bail", "orders.db", block.text]
    if block.language in ("mysql", "postgres"):
        return shop.client(block.text, shop.name)
    return [programs(page)[block]]


def end_group(group):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, signal.SIGKILL)


def run(page, programs_folder, shop=None):
    environment = dict(os.environ, PATH=f"{programs_folder}{os.pathsep}{os.environ['PATH']}",
                       WAYBILL_SOURCE=str(ROOT), **(shop.environment() if shop else {}))
    ran = 0
    with tempfile.TemporaryDirectory(prefix="waybill-readme.") as folder, contextlib.ExitStack() as ends:
        for block in read_blocks(page):
            if block.file:
                Path(folder, block.file).parent.mkdir(parents=True, exist_ok=True)
                Path(folder, block.file).write_text(block.text, encoding="utf-8")
            if not block.runs:
                continue
            command = command_for(block, page, shop)
            print(f"--- {page.name}:{block.line} ({block.language})\n{block.text}", flush=True)
            # A group of its own: what a block leaves running for the next one ends with them all.
            process = subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL,
                                       process_group=0)
            ends.callback(end_group, process.pid)
            status = 0 if block.is_service else process.wait(timeout=PATIENCE)
            if status != 0:
                sys.exit(f"{page}:{block.line}: exit status {status}")
            ran += 1
    if ran == 0:
        sys.exit(f"{page}: no block to run")
    print(f"--- {ran} blocks ran")


def main():
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # unwinds, so that the blocks' processes end too
    page, programs_folder = Path(sys.argv[1]).resolve(), Path(sys.argv[2]).resolve()
    if any(block.needs_postgres for block in read_blocks(page)):
        with PostgresShop(os.environ["WAYBILL_TEST_POSTGRES"]) as shop:
            run(page, programs_folder, shop)
        return
    if not any(block.needs_mysql for block in read_blocks(page)):
        run(page, programs_folder)
        return
    urls = os.environ.get("WAYBILL_TEST_MYSQL", "").split()
    if not urls:
        sys.exit("WAYBILL_TEST_MYSQL names no server; `tools/test` starts two and sets it")
    for url in urls:
        with Shop(url) as shop:
            run(page, programs_folder, shop)


if __name__ == "__main__":
    main()
