"""What the Python tests and trials share. tests/support/README.md describes it.

The package needs the standard library alone: a database's driver is imported with the first connection.
"""

from .advice import grants_of, steps_of
from .commands import TOOLS, WAYBILL, new_folder, run, waybill
from .connections import Session, changed, connect, errors_of, kind_of, sql, unique_name
from .events import COLUMNS, PADDING, Events
from .judge import Claim, Delivery, Judge, describe
from .leases import LeaseAudit, Strike
from .receiver import Receiver, Reply
from .relays import Relays
from .server import LOG_OPTIONS, NO_SYNC_OPTIONS, Server, VirtualAddress, postgres_program, url_of_primary
from .trial import run_trial, say
from .waiting import PATIENCE, SLOWNESS, WaitedInVain, eventually, rounds
from .writer import PutLane, SqlLane, Writer

__all__ = [
    "COLUMNS", "LOG_OPTIONS", "NO_SYNC_OPTIONS", "PADDING", "PATIENCE", "SLOWNESS", "TOOLS", "WAYBILL",
    "Claim", "Delivery", "Events", "Judge", "LeaseAudit", "PutLane", "Receiver", "Relays", "Reply", "Server", "Session",
    "SqlLane", "Strike", "VirtualAddress", "WaitedInVain", "Writer",
    "changed", "connect", "describe", "errors_of", "eventually", "grants_of", "kind_of", "new_folder",
    "postgres_program", "rounds", "run", "run_trial", "say", "sql", "steps_of", "unique_name", "url_of_primary",
    "waybill",
]
