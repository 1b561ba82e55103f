"""Adds the table that `append` needs on PostgreSQL to a store that was created without it."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from waybill.django.tables import add_lock_table


def create_table(apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    add_lock_table(editor.connection)


class Migration(migrations.Migration):
    dependencies = [("waybill", "0002_lock_table")]
    atomic = False
    operations = [migrations.RunPython(create_table, migrations.RunPython.noop)]
