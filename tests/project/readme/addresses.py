"""Swaps the addresses that a page names for those that the test really uses, and back."""

import contextlib
import random
import re
import socket

from tests.project.readme.blocks import Fault
from tests.project.readme.transcripts import Step

MYSQL, POSTGRES = "db.example.com:3306", "db.example.com:5432"
# The kind of server that stands in for each address.
SERVERS = {MYSQL: "mysql9", POSTGRES: "postgres", "kafka.example.com:9092": "kafka", "mqtt.example.com:1883": "mqtt",
           "rabbitmq.example.com:5672": "amqp", "nats.example.com:4222": "nats",
           "redis.example.com:6379": "redis", "rocketmq.example.com:9876": "rocketmq"}

_EXAMPLE = re.compile(r"(?<![\w.*-])(?:[\w*-]+\.)*example\.(?:com|org|net)\b(?::\d+)?", re.I)
_MAILBOX = re.compile(r"(?<![\w.+:/@%-])[\w.+-]+@example\.(?:com|org|net)\b(?![:/])")
_LOCAL = r"(?:127\.0\.0\.1|localhost|0\.0\.0\.0|\[::1\])"
_PORT = re.compile(rf"(?:{_LOCAL}(?::|[\"'], *)|(?i:listen|\bport)[\"']? *[=( ] *[\"']?:?|--at[ =])([1-9]\d{{3,4}})\b")


def stand_ins_of(steps: list[Step]) -> list[str]:
    """The servers that the page needs. Refuses a page that would reach for any other host of example.com."""
    named: set[str] = set()
    for step in steps:
        for address in _EXAMPLE.findall(_MAILBOX.sub("", step.text)):
            if address.startswith("*."):  # a pattern of an allow list
                continue
            if address not in SERVERS or step.block.is_program:
                raise Fault(step.line, f"refused: no server stands in for {address} here. Use 127.0.0.1, a block that "
                                       f"is not run or, outside C++, one of {', '.join(SERVERS)}")
            named.add(address)
    return sorted(named)


def ports_of(steps: list[Step]) -> set[str]:
    for step in steps:
        if step.block.is_program and (fixed := _PORT.search(step.text)):
            raise Fault(step.line, f"refused: the port {fixed[1]} can't be swapped in a compiled program. "
                                   "Read the address from the environment or a file")
    return {port for step in steps for port in _PORT.findall(step.text)}


def reserve_port(stack: contextlib.ExitStack) -> str:
    """Above the ports that the kernel gives to clients. An abstract socket keeps other pages from taking it."""
    for port in random.sample(range(61000, 65536), 200):
        with contextlib.suppress(OSError):
            stack.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0waybill-readme-{port}")
            socket.create_server(("127.0.0.1", port)).close()
            return str(port)
    raise OSError("found no free port on 127.0.0.1")


def _replace(text: str, swaps: dict[str, str]) -> str:
    if not swaps:
        return text
    return re.sub(rf"(?<![\w.])(?:{'|'.join(map(re.escape, swaps))})(?!\w)", lambda found: swaps[found[0]], text)


class Addresses:
    def __init__(self, real_of: dict[str, str]) -> None:
        self._real_of = real_of
        self._shown_of = {real: shown for shown, real in real_of.items()}

    def real(self, text: str) -> str:
        return _replace(text, self._real_of)

    def shown(self, text: str) -> str:
        return _replace(text, self._shown_of)
