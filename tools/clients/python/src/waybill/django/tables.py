"""Creates Waybill's tables: in the migration, or after `migrate` where migrations are turned off."""

import re
from contextlib import nullcontext

from django.conf import settings
from django.db import connections, router, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.migrations.loader import MigrationLoader

from .._drivers import DIALECTS, BaseLink
from .._run import run
from .._sql import Preset, schema_statements
from .._steps import Steps

_LOCK_TABLE = "waybill_lock"


def _create(link: BaseLink, preset: Preset) -> Steps[None]:
    for sql in schema_statements(link.dialect, preset):
        # WAYBILL_PRESET = None declines the rules of a new store, one of which deletes finished events.
        if preset or not re.search(r"INTO waybill_note\b.*'rules\b", sql, re.DOTALL):
            yield sql, None


def create_if_absent(connection: BaseDatabaseWrapper) -> set[str]:
    """Creates the tables in a database that has none of them. Returns those missing, but for the lock table."""
    if connection.vendor not in DIALECTS:
        return set()
    script = "\n".join(schema_statements(DIALECTS[connection.vendor]))
    wanted = set(re.findall(r"^CREATE (?:UNLOGGED )?TABLE (?:IF NOT EXISTS )?(\w+)", script, re.MULTILINE))
    missing = wanted - set(connection.introspection.table_names())
    if missing != wanted:
        return missing - {_LOCK_TABLE}
    with transaction.atomic(connection.alias) if connection.features.can_rollback_ddl else nullcontext():
        run(connection, _create, getattr(settings, "WAYBILL_PRESET", "production"))
    return set()


def _create_lock_table(link: BaseLink) -> Steps[None]:
    """Runs the table's statements, which also add its spacer rows or grant it to the writers of the outbox."""
    for sql in schema_statements(link.dialect):
        if _LOCK_TABLE in sql and "waybill_append" not in sql:
            yield sql, None


def add_lock_table(connection: BaseDatabaseWrapper) -> None:
    """Creates the table in which `append` locks aggregates on a server, if the store lacks it."""
    if connection.vendor in ("mysql", "postgresql") and _LOCK_TABLE not in connection.introspection.table_names():
        run(connection, _create_lock_table)


def create_without_migrations(using: str, **kwargs: object) -> None:
    """Django makes the tables of an app without migrations from its models, which this app does not have."""
    if MigrationLoader.migrations_module("waybill")[0] is None and router.allow_migrate(using, "waybill"):
        create_if_absent(connections[using])
        add_lock_table(connections[using])
