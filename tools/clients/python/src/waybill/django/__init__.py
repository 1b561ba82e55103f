"""The Django app, which brings a migration, a system check for SQLite, and empty tables for each test."""

from .._sqlite import PRAGMAS

SQLITE_OPTIONS = {"transaction_mode": "IMMEDIATE", "init_command": "; ".join(PRAGMAS)}
"""The OPTIONS of an SQLite database in DATABASES that has Waybill's tables."""
