"""Appends events to Waybill's transactional outbox, on your connection and in your transaction, and receives them.

A connection is one of sqlite3, PyMySQL, mysqlclient, psycopg, psycopg2 or Django, or a Session or Connection of
SQLAlchemy. `waybill.asyncio` has the same calls for asyncio.
"""

from ._api import Outbox, consume_once, create_schema
from ._errors import (
    EventConflictError,
    InvalidEventError,
    NoTablesError,
    NoTransactionError,
    Refusal,
    RefusedRequestError,
    WaybillError,
)
from ._handlers.threads import Handlers
from ._handlers.values import DependencyDown, HandlerEvent, HandlerStatus, Reject, RetryLater
from ._receive import receive
from ._sql import Dialect, is_waybill_table, schema_statements
from ._sqlite import configure_sqlite
from ._types import AppendResult, ChangeResult, Event, RawJSON, ReceivedEvent, Status

__version__ = "0.6.0"
__all__ = [
    "AppendResult",
    "ChangeResult",
    "DependencyDown",
    "Dialect",
    "Event",
    "EventConflictError",
    "HandlerEvent",
    "HandlerStatus",
    "Handlers",
    "InvalidEventError",
    "NoTablesError",
    "NoTransactionError",
    "Outbox",
    "RawJSON",
    "ReceivedEvent",
    "Refusal",
    "RefusedRequestError",
    "Reject",
    "RetryLater",
    "Status",
    "WaybillError",
    "configure_sqlite",
    "consume_once",
    "create_schema",
    "is_waybill_table",
    "receive",
    "schema_statements",
]
