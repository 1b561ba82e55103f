"""Creates Waybill's tables: in the migration, or after `migrate` where migrations are turned off."""

import re
from contextlib import nullcontext

from django.conf import settings
from django.db import connections, router, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.migrations.loader import MigrationLoader

from .._api import create_schema
from .._drivers import DIALECTS
from .._sql import schema_statements


def create_if_absent(connection: BaseDatabaseWrapper) -> set[str]:
    """Creates the tables in a database that has none of them. Returns those that are still missing."""
    if connection.vendor not in DIALECTS:
        return set()
    script = "\n".join(schema_statements(DIALECTS[connection.vendor]))
    wanted = set(re.findall(r"^CREATE TABLE (?:IF NOT EXISTS )?(\w+)", script, re.MULTILINE))
    missing = wanted - set(connection.introspection.table_names())
    if missing != wanted:
        return missing
    with transaction.atomic(connection.alias) if connection.features.can_rollback_ddl else nullcontext():
        create_schema(connection, getattr(settings, "WAYBILL_PRESET", "production"))
    return set()


def create_without_migrations(using: str, **kwargs: object) -> None:
    """Django makes the tables of an app without migrations from its models, which this app does not have."""
    if MigrationLoader.migrations_module("waybill")[0] is None and router.allow_migrate(using, "waybill"):
        create_if_absent(connections[using])
