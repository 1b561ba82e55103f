"""Creates Waybill's tables, unless `waybill init` has. Changes that only relays need are left to `waybill init`."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from waybill import WaybillError
from waybill.django.tables import create_if_absent


def create_tables(apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    connection = editor.connection
    if missing := create_if_absent(connection):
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
