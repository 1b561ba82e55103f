"""An order service, and a consumer with an inbox.

    python shop.py order 17 5990
    waybill relay --store sqlite:orders.db --to 'exec:python shop.py bill' --drain
"""

import json
import sqlite3
import sys
from contextlib import closing

import waybill

outbox = waybill.Outbox(source="shop")


def connect(path: str, table: str) -> sqlite3.Connection:
    db = sqlite3.connect(path, isolation_level=None)
    waybill.configure_sqlite(db)
    if not db.execute("SELECT 1 FROM sqlite_master WHERE name = 'biz_outbox_event'").fetchone():
        waybill.create_schema(db)
    db.execute(f"CREATE TABLE IF NOT EXISTS {table}")
    return db


def place_order(order: int, cents: int) -> None:
    """Stores the order and its event together, or neither. A repeated request changes nothing."""
    with closing(connect("orders.db", "orders (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL)")) as db, db:
        db.execute("BEGIN IMMEDIATE")
        db.execute("INSERT OR IGNORE INTO orders VALUES (?, ?)", (order, cents))
        event = waybill.Event(f"placed-{order}", ("ORDER", order), "ORDER_PLACED", {"order": order, "cents": cents})
        try:
            outbox.append(db, event)
        except waybill.EventConflictError:
            sys.exit(f"order {order} exists with another amount")


def bill(cloud_event: str) -> None:
    """Writes one invoice for an event, however often the relay delivers it."""
    event = json.loads(cloud_event)
    with closing(connect("billing.db", "invoices (order_id INTEGER NOT NULL, cents INTEGER NOT NULL)")) as db, db:
        db.execute("BEGIN IMMEDIATE")
        if waybill.consume_once(db, "billing", event["id"]):
            db.execute("INSERT INTO invoices VALUES (:order, :cents)", event["data"])


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["order", order, cents]:
            place_order(int(order), int(cents))
        case ["bill"]:
            bill(sys.stdin.read())
        case _:
            sys.exit("usage: shop.py order ID CENTS | bill")
