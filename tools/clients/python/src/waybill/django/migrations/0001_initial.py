"""Creates Waybill's tables, unless `waybill init` has. Later releases' changes are left to `waybill init`."""

import re
from contextlib import nullcontext

from django.db import migrations, transaction
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from waybill import WaybillError, create_schema, schema_statements
from waybill._drivers import DIALECTS


def create_tables(apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    connection = editor.connection
    if connection.vendor not in DIALECTS:
        return
    script = "\n".join(schema_statements(DIALECTS[connection.vendor]))
    wanted = set(re.findall(r"^CREATE TABLE (?:IF NOT EXISTS )?(\w+)", script, re.MULTILINE))
    missing = wanted - set(connection.introspection.table_names())
    if missing == wanted:
        with transaction.atomic(connection.alias) if connection.features.can_rollback_ddl else nullcontext():
            create_schema(connection)
    elif missing:
        # MySQL keeps what an interrupted migration has created, and only the command knows how to go on from there.
        raise WaybillError(
            f"the database '{connection.alias}' has some of Waybill's tables, but not {min(missing)}; "
            "run `waybill init` on it, then migrate again"
        )


class Migration(migrations.Migration):
    initial = True
    # MySQL commits at each CREATE, which would break a transaction around the migration.
    atomic = False
    # Going back keeps the tables, because they may hold events that are not delivered yet.
    operations = [migrations.RunPython(create_tables, migrations.RunPython.noop)]
