"""Warns of SQLite settings that are unsafe beside a relay. The check reads no database, so every command runs it."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from django.core import checks
from django.db import connections, router


def _faults(options: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    commands = options.get("init_command", "").lower()
    pragmas = dict(re.findall(r"pragma\s+(?:main\.)?(\w+)\s*[=(]\s*['\"]?(\w+)", commands))
    if str(options.get("transaction_mode")).upper() not in ("IMMEDIATE", "EXCLUSIVE"):
        yield "W001", "does not begin IMMEDIATE transactions, so one that reads first can fail with a lock error"
    if pragmas.get("wal_autocheckpoint") != "0":
        yield "W002", "does not set wal_autocheckpoint = 0, so a checkpoint can lose commits"
    if pragmas.get("synchronous") not in ("full", "extra", "2", "3"):
        yield "W003", "does not set synchronous = FULL, so a power cut can lose commits"
    if pragmas.get("busy_timeout", options.get("timeout")) in (0, "0"):
        yield "W004", "has no busy timeout, so a write fails while the relay holds the lock"


def check_sqlite(**kwargs: object) -> list[checks.CheckMessage]:
    hint = "Set its OPTIONS to waybill.django.SQLITE_OPTIONS."
    return [
        checks.Warning(f"The SQLite database '{alias}' {fault}.", hint=hint, id=f"waybill.{code}")
        for alias in connections
        if connections[alias].vendor == "sqlite"
        and not re.search(":memory:|mode=memory", str(connections[alias].settings_dict["NAME"]))
        and router.allow_migrate(alias, "waybill")
        for code, fault in _faults(connections[alias].settings_dict["OPTIONS"])
    ]
