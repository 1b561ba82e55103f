"""The servers behind a page: private ones for the addresses of example.com, and shared ones for $SHOP and $PG_STORE."""

import os
import re
from contextlib import ExitStack
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from tests.project.readme.addresses import MYSQL, POSTGRES, SERVERS, stand_ins_of
from tests.project.readme.shops import PostgresShop, Shop, psql
from tests.project.readme.transcripts import Step
from tests.support.testkit import TOOLS, Server, changed, new_folder, postgres_program, run

# As in production, since pages show what `waybill doctor` says about the server.
_MYSQL_OPTIONS = ("--log-bin=binlog", "--server-id=1", "--gtid-mode=ON", "--enforce-gtid-consistency=ON",
                  "--default-time-zone=+00:00", "--innodb-redo-log-capacity=64M")
_POSTGRES_OPTIONS = ("--wal-level=logical", "--timezone=UTC")
_TOPICS = {"kafka": ["orders", "outbox.event.order"], "mqtt": []}


@dataclass
class Servers:
    addresses: dict[str, str] = field(default_factory=dict)  # the real one for each that the page names
    environment: dict[str, str] = field(default_factory=dict)
    clients: dict[str, list[str]] = field(default_factory=lambda: {"sql": ["sqlite3", "-bail", "orders.db"]})


def _needs_shared(steps: list[Step], language: str, variable: str, stand_in: str) -> bool:
    has_blocks = any(step.block.language == language and step.block.runs for step in steps)
    return (any(re.search(rf"\b{variable}\b", step.text) for step in steps)
            or (has_blocks and stand_in not in stand_ins_of(steps)))


def needs_shared_mysql(steps: list[Step]) -> bool:
    return _needs_shared(steps, "mysql", "SHOP(_PORT|_DATABASE)?", MYSQL)


def needs_shared_postgres(steps: list[Step]) -> bool:
    return _needs_shared(steps, "postgres", "PG_STORE", POSTGRES)


def _start_mysql(stack: ExitStack, servers: Servers) -> None:
    server = Server.of(stack, "mysql9", *_MYSQL_OPTIONS).start()
    root = [str(server.script), "run", "mysql9", "client", "--user=root", f"--socket={server.folder}/socket",
            "--default-character-set=utf8mb4", "--table"]
    run(*root, stdin="DROP USER waybill; DROP DATABASE waybill; CREATE DATABASE shop")  # The page makes its own user.
    servers.addresses[MYSQL], servers.clients["mysql"] = server.host, [*root, "shop"]


def _start_postgres(stack: ExitStack, servers: Servers) -> None:
    server = Server.of(stack, "postgres", *_POSTGRES_OPTIONS).start()
    run(*psql(server.url), stdin="CREATE DATABASE shop")
    servers.addresses[POSTGRES], servers.clients["postgres"] = server.host, psql(changed(server.url, database="shop"))


def _start_broker(stack: ExitStack, kind: str) -> str:
    script, folder = TOOLS / "broker-server", new_folder(stack) / kind
    stack.callback(run, script, "kill", folder, status=None, start_new_session=True)
    url = run(script, "start", kind, folder).stdout.strip()
    for topic in _TOPICS.get(kind, ["orders"]):
        run(script, "topic", folder, topic)
    return f"127.0.0.1:{urlsplit(url).port}"


def start_servers(stack: ExitStack, steps: list[Step], shared_mysql: str | None) -> Servers:
    servers = Servers()
    if shared_mysql:
        shop = stack.enter_context(Shop(shared_mysql))
        servers.environment |= shop.environment()
        servers.clients["mysql"] = [*shop.login(), "--table", shop.name]
    if needs_shared_postgres(steps):
        url = stack.enter_context(PostgresShop(os.environ["WAYBILL_TEST_POSTGRES"])).url
        servers.environment["PG_STORE"], servers.clients["postgres"] = url, psql(url)
    for address in stand_ins_of(steps):
        if address == MYSQL:
            _start_mysql(stack, servers)
        elif address == POSTGRES:
            _start_postgres(stack, servers)
        else:
            servers.addresses[address] = _start_broker(stack, SERVERS[address])
    if "postgres" in servers.clients:
        servers.environment["PATH"] = f"{postgres_program('psql').parent}{os.pathsep}{os.environ['PATH']}"
    return servers
