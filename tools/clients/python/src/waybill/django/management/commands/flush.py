"""Empties the outbox and the inbox after a TransactionTestCase. Django's own flush knows only tables with a model."""

from typing import Any

from django.core.management.commands import flush
from django.db import connections


class Command(flush.Command):
    def handle(self, *args: Any, **options: Any) -> None:
        super().handle(*args, **options)
        # Test cases pass this option, which the command line does not have. So `manage.py flush` loses no events.
        if options.get("reset_sequences") is False and not options["interactive"]:
            connection = connections[options["database"]]
            ours = {"biz_outbox_event", "biz_outbox_event_archive", "biz_event_inbox"}
            tables = sorted(ours.intersection(connection.introspection.table_names()))
            connection.ops.execute_sql_flush(connection.ops.sql_flush(self.style, tables))
