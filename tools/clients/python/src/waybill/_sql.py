"""Reads the SQL that all of Waybill's client packages share."""

import re
from functools import cache, lru_cache
from itertools import count
from pathlib import Path
from typing import Literal, get_args

Dialect = Literal["sqlite", "mysql", "mariadb", "postgres"]
Preset = Literal["production"] | None
Columns = tuple[tuple[str, str | None], ...]
"""The names of an INSERT's columns, each with the literal that stands for its parameter in all rows, if any."""


def _read(name: str) -> str:
    package = Path(__file__).parent
    # An editable install has no copy, and reads the repository's.
    folder = package / "sql" if (package / "sql").is_dir() else package.parents[2] / "go" / "sql"
    return (folder / name).read_text(encoding="utf-8")


@cache
def _templates(dialect: Dialect) -> dict[str, str]:
    prefix = "mysql" if dialect == "mariadb" else dialect
    return dict(re.findall(rf"^{prefix}\.(\w+)=(.*)$", _read("statements.txt"), re.MULTILINE))


@lru_cache(maxsize=256)
def statement(dialect: Dialect, placeholder: str, name: str, size: int, columns: Columns, shared: Columns) -> str:
    """Returns a statement for `size` numbers, names or rows. In the placeholder, {} is the parameter's position.

    Each row has `columns`. On PostgreSQL, the `shared` ones are written once for all rows, and their parameters first.
    """
    templates, positions = _templates(dialect), count(1)

    def values(some: Columns) -> list[str]:
        return [literal or templates.get(f"value_{column}", "?") for column, literal in some]

    rows = ",".join([f"({','.join(values(columns))})"] * size)
    numbers, names = ",".join("?" * size), ",".join([templates.get("value_name", "")] * size)
    sql = templates[name].format(numbers=numbers, names=names, columns=", ".join(dict(columns + shared)), rows=rows)
    sql = sql.replace("SELECT *", ", ".join(["SELECT *", *values(shared)]))
    if "{}" not in placeholder:
        return sql.replace("?", placeholder)
    return re.sub(r"\?", lambda _: placeholder.format(next(positions)), sql)


def schema_statements(dialect: Dialect, preset: Preset = None) -> list[str]:
    """Returns the statements that create Waybill's tables in a database that has none. `preset` changes nothing."""
    if dialect not in get_args(Dialect):
        raise ValueError(f"the dialect {dialect!r} is none of {', '.join(get_args(Dialect))}")
    if preset not in ("production", None):
        raise ValueError(f"the preset must be 'production' or None, not {preset!r}")
    script = _read(f"{dialect}.sql")
    return [sql.strip() for sql in script.split(";\n\n") if sql.strip()]


def is_waybill_table(name: str) -> bool:
    """Tells whether a table is Waybill's, so that a migration tool must leave it alone."""
    return name.startswith(("biz_outbox_event", "biz_message_", "biz_event_", "waybill_"))
