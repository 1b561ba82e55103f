"""The tables that an application has already: their definitions, their mappings and their keys."""

import uuid
from dataclasses import dataclass

ATTEMPTS = 1_000_000  # No number of failures and crashes is to make an event dead.

COLUMNS = """number VARCHAR(64) NOT NULL UNIQUE, tenant VARCHAR(8) NOT NULL DEFAULT 'a', customer VARCHAR(64) NOT NULL,
    what VARCHAR(64) NOT NULL, body TEXT NOT NULL, due DATETIME(6), created DATETIME(6)"""
MAPPING = f"""name = "shop_events"
constants = {{ aggregate_type = "ORDER", max_retry_count = {ATTEMPTS} }}
columns.event_no = "number"
columns.aggregate_id = "customer"
columns.event_type = "what"
columns.event_payload = "body"
columns.next_retry_time = "due"
columns.create_time = "created"
"""
# For each column that can be the status: its type and its mapping.
STATUSES = {
    "state": ("VARCHAR(10) NOT NULL DEFAULT 'NEW'", 'columns.publish_status = "state"\n'
              'status = { pending = "NEW", succeeded = "DONE", failed = "DEAD", cancelled = "VOID" }\n'),
    "done": ("DATETIME(6)", 'columns.published_time = "done"\n'),
}
KEY_TYPES = {"uuid": "CHAR(36)", "stream": "VARCHAR(64)", "place": "BIGINT"}


@dataclass(frozen=True)
class Table:
    """Each has a column `id` that rises. It is the key unless other columns are."""

    status: str | None = "state"
    key: tuple = ()

    def definition(self, is_file):
        if not self.key:
            numbered = "INTEGER PRIMARY KEY AUTOINCREMENT" if is_file else "BIGINT AUTO_INCREMENT PRIMARY KEY"
        else:
            numbered = "INTEGER NOT NULL" if is_file else "BIGINT NOT NULL AUTO_INCREMENT UNIQUE"
        parts = [f"id {numbered}", *(f"{name} {KEY_TYPES[name]} NOT NULL" for name in self.key), COLUMNS]
        if self.status:
            parts.append(f"{self.status} {STATUSES[self.status][0]}")
        if self.key:
            parts.append(f"PRIMARY KEY ({', '.join(self.key)})")
        yield f"CREATE TABLE shop_events ({', '.join(parts)})"
        if self.status:
            yield f"CREATE INDEX by_status ON shop_events ({self.status}, id)"

    def mapping(self):
        """Without a status, rows go in the order of their INSERTs and need no column for that."""
        if not self.status:
            return MAPPING
        return MAPPING + STATUSES[self.status][1] + ('order = "id"\n' if self.key else "")

    def key_of(self, event):
        """Neither `stream` nor `place` tells rows apart by itself."""
        owner = event.heir_of or event
        values = {"uuid": str(uuid.uuid5(uuid.NAMESPACE_OID, owner.number)), "stream": owner.aggregate,
                  "place": owner.place}
        return {name: values[name] for name in self.key}


# These are the values of the factor "table" that are not Waybill's own.
EXISTING = {"number-keys": Table(), "uuid-keys": Table(key=("uuid",)),
            "two-column-keys": Table(key=("stream", "place")), "time-status": Table("done"),
            "no-status": Table(None), "deleted-at-once": Table(None, ("uuid",))}
