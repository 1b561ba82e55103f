"""docs/concepts/guest.md names what Waybill creates, and its queries remove all of it."""

import re

from tests import ROOT

PAGE = ROOT / "docs/concepts/guest.md"
BLOCKS = {"sqlite": "sql", "mysql": "mysql", "postgres": "pgsql"}


def listed_objects(life):
    """The kinds and names that the page has for this store and table."""
    holds = {"always": True, "PostgreSQL": life.dialect == "postgres", "servers": life.dialect != "sqlite",
             "existing table": bool(life.layout.mapping), "no status": life.layout.deletes}
    rows = re.findall(r"^\| (\w+) \| (`.*?`) \| (.*?) \|", PAGE.read_text().split("\n## ")[1], re.MULTILINE)
    return {(kind, name) for kind, names, where in rows if all(holds[condition] for condition in where.split(", "))
            for name in re.findall(r"`(\w+)`", names)}


def compare_objects(life):
    if not life.has_waybill:
        return
    new, listed = life.objects() - life.objects_before, listed_objects(life)
    if life.case.way == "log":
        listed = (set() if life.layout.mapping else listed) | {("table", "waybill_log_position")}
    created = {(kind, re.sub(r"_[0-9a-f]{8}$", "_HASH", name)) for kind, name, table in new
               if kind not in ("index", "sequence") or ("table", table) not in listed}
    assert created == listed, f"{PAGE.name} lacks {sorted(created - listed)}, and also has {sorted(listed - created)}"


def remove_waybill(life):
    """The writer of an existing table goes on between any two statements."""
    if not life.has_waybill:
        return
    life.await_events()
    life.relay.stop()
    if life.case.way == "log":
        life.retire()
    [query] = re.findall(rf"```{BLOCKS[life.dialect]}\n(.*?)```", PAGE.read_text().split("## Removing")[1], re.DOTALL)
    for (statement,) in life.admin(query):
        life.admin(statement)
        if life.layout.mapping:
            life.write()
    assert life.objects() == life.objects_before, f"these differ now: {sorted(life.objects() ^ life.objects_before)}"
    life.has_waybill = False
    if not life.layout.mapping:
        life.create_table(life.names["table"])
