"""Reads the SQL that all of Waybill's client packages share."""

import re
from functools import cache
from itertools import count
from pathlib import Path
from typing import Literal, get_args

Dialect = Literal["sqlite", "mysql", "mariadb", "postgres"]


def _read(name: str) -> str:
    package = Path(__file__).parent
    # An editable install has no copy, and reads the repository's.
    folder = package / "sql" if (package / "sql").is_dir() else package.parents[2] / "go" / "sql"
    return (folder / name).read_text(encoding="utf-8")


@cache
def statements(dialect: Dialect, placeholder: str) -> dict[str, str]:
    """Returns a dialect's statements by name. In the placeholder, {} stands for the parameter's position."""

    def converted(sql: str) -> str:
        positions = count(1)
        return re.sub(r"\?", lambda _: placeholder.format(next(positions)), sql)

    prefix = "mysql" if dialect == "mariadb" else dialect
    lines = re.findall(rf"^{prefix}\.(\w+)=(.*)$", _read("statements.txt"), re.MULTILINE)
    return {name: converted(sql) for name, sql in lines}


def schema_statements(dialect: Dialect) -> list[str]:
    """Returns the single statements that create Waybill's tables in a database that has none."""
    if dialect not in get_args(Dialect):
        raise ValueError(f"the dialect {dialect!r} is none of {', '.join(get_args(Dialect))}")
    return [sql.strip() for sql in _read(f"{dialect}.sql").split(";\n\n") if sql.strip()]


def is_waybill_table(name: str) -> bool:
    """Tells whether a table is Waybill's, so that a migration tool must leave it alone."""
    return name.startswith(("biz_outbox_event", "biz_message_", "biz_event_", "waybill_"))
