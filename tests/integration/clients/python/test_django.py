"""One project with a database of each kind. MariaDB's has older tables, the others get theirs by migration."""

import asyncio
import functools
import json
import unittest
from datetime import timedelta
from unittest import mock

import django.conf
import django.test
import waybill
import waybill.asyncio
import waybill.testing
from asgiref.sync import sync_to_async
from django.core import checks
from django.core.management import call_command
from django.db import connections, transaction

from tests.integration.clients import stores
from tests.integration.clients.python import handling
from tests.integration.clients.python.clients import django_database
from tests.integration.clients.python.support import event, servers

KINDS = {"default": "sqlite", "mariadb": "mariadb", "mysql9": "mysql9", "postgres": "postgres"}
URLS = {}
outbox = waybill.Outbox()


class Router:
    def allow_migrate(self, alias, app_label, **hints):
        return alias != "reports"


def setUpModule():
    for alias, kind in {**KINDS, "reports": "sqlite", "partial": "mariadb", "bare": "sqlite",
                        "keeping": "sqlite"}.items():
        URLS[alias] = unittest.enterModuleContext(stores.empty_database(servers()[kind]))
    databases = {alias: django_database(url) for alias, url in URLS.items()}
    databases["reports"]["OPTIONS"] = {}
    django.conf.settings.configure(INSTALLED_APPS=["waybill.django"], DATABASES=databases, DATABASE_ROUTERS=[Router()])
    django.setup()
    unittest.addModuleCleanup(connections.close_all)
    stores.waybill("init", URLS["mariadb"])
    stores.run_sql(URLS["mariadb"], f"DELETE FROM {stores.RULES}")
    for alias in (*KINDS, "reports"):
        call_command("migrate", database=alias, verbosity=0)


class Migration(unittest.TestCase):
    def test_init_finds_nothing_to_change_after_the_django_migration(self):
        for alias in KINDS:
            self.assertEqual(json.loads(stores.waybill("init", URLS[alias], "--dry-run", "--json"))["changes"], [])

    def test_only_tables_that_the_migration_creates_get_the_production_preset(self):
        for alias in KINDS:
            self.assertEqual("preset production" in stores.waybill("rules", URLS[alias]), alias != "mariadb", alias)

    def test_a_router_that_forbids_migrations_keeps_waybills_tables_out_of_that_database(self):
        with transaction.atomic("reports"):
            self.assertRaises(waybill.NoTablesError, outbox.append, connections["reports"], event())

    def test_an_interrupted_migration_asks_for_waybill_init_and_succeeds_after_it(self):
        stores.run_sql(URLS["partial"], ";".join(waybill.schema_statements("mariadb")[:4]))
        with self.assertRaisesRegex(waybill.WaybillError, "run `waybill init`"):
            call_command("migrate", database="partial", verbosity=0)
        stores.waybill("init", URLS["partial"])
        call_command("migrate", database="partial", verbosity=0)

    def test_migrate_adds_the_lock_table_to_a_store_that_lacks_it(self):
        cases = ("mariadb", "zero", "4096"), ("mariadb", "0001", "4096"), ("postgres", "0002", "0")
        for alias, applied, rows in cases:
            call_command("migrate", "waybill", applied, database=alias, verbosity=0)
            stores.run_sql(URLS[alias], "DROP TABLE waybill_lock")
            call_command("migrate", database=alias, verbosity=0)
            self.assertEqual(stores.run_sql(URLS[alias], "SELECT COUNT(*) FROM waybill_lock"), rows)

    def test_the_tables_are_created_by_run_syncdb_when_migrations_are_disabled(self):
        with django.test.override_settings(MIGRATION_MODULES={"waybill": None}):
            for alias in ("bare", "bare", "reports"):
                call_command("migrate", database=alias, run_syncdb=True, verbosity=0)
        self.assertEqual(waybill.testing.events(connections["bare"]), [])
        self.assertRaises(waybill.NoTablesError, waybill.testing.events, connections["reports"])

    def test_tables_that_decline_the_preset_get_no_rule_that_deletes_not_even_from_a_later_init(self):
        with django.test.override_settings(WAYBILL_PRESET=None):
            call_command("migrate", database="keeping", verbosity=0)
        stores.waybill("init", URLS["keeping"])
        self.assertEqual(stores.run_sql(URLS["keeping"], f"SELECT name FROM {stores.RULES}"), "")

    def test_going_back_to_migration_zero_and_running_flush_delete_no_events(self):
        new = event()
        with transaction.atomic():
            outbox.append(connections["default"], new)
        call_command("migrate", "waybill", "zero", verbosity=0)
        call_command("migrate", verbosity=0)
        call_command("flush", "--noinput", verbosity=0)
        self.assertEqual([one["id"] for one in stores.drain(URLS["default"])], [new.no])
        stores.run_sql(URLS["default"], "DELETE FROM biz_outbox_event")


class Check(unittest.TestCase):
    def warnings(self, options):
        with mock.patch.dict(connections["default"].settings_dict, OPTIONS=options):
            return [one.id for one in checks.run_checks(tags=["waybill"])]

    def test_the_system_check_warns_about_each_unsafe_sqlite_option(self):
        self.assertEqual(self.warnings(connections["default"].settings_dict["OPTIONS"]), [])
        self.assertEqual(self.warnings({"timeout": 0}), [f"waybill.W00{number}" for number in (1, 2, 3, 4)])
        own = {"transaction_mode": "immediate", "init_command": "pragma synchronous=2;PRAGMA wal_autocheckpoint=1000"}
        self.assertEqual(self.warnings(own), ["waybill.W002"])


class Transactions(django.test.TransactionTestCase):
    databases = set(KINDS)

    def test_atomic_is_required_for_append_and_a_rolled_back_inner_block_drops_its_event(self):
        for alias in KINDS:
            with self.subTest(alias):
                db, kept = connections[alias], event()
                self.assertRaises(waybill.NoTransactionError, outbox.append, db, kept)
                with transaction.atomic(alias):
                    with self.assertRaises(KeyError), transaction.atomic(alias):
                        outbox.append(db, event())
                        raise KeyError
                    self.assertEqual([outbox.append(db, kept).status for _ in range(2)], ["inserted", "duplicate"])
                self.assertEqual([one.no for one in waybill.testing.events(db)], [kept.no])

    def test_a_call_in_an_on_commit_hook_or_in_another_databases_transaction_raises_no_transaction_error(self):
        for alias in KINDS:
            db, other = connections[alias], connections["postgres" if alias == "default" else "default"]
            with self.subTest(alias), self.assertRaises(waybill.NoTransactionError), transaction.atomic(alias):
                transaction.on_commit(functools.partial(outbox.append, db, event()), alias)
            with self.subTest(alias), transaction.atomic(alias):
                self.assertRaises(waybill.NoTransactionError, waybill.consume_once, other, "billing", "E1")

    def test_a_transaction_that_sqlite_has_rolled_back_is_refused(self):
        db = connections["default"]
        with transaction.atomic(), db.cursor() as cursor:
            self.assertRaises(django.db.IntegrityError, cursor.execute,
                              "INSERT OR ROLLBACK INTO biz_event_inbox (consumer) VALUES (NULL)")
            self.assertRaises(waybill.NoTransactionError, outbox.append, db, event())

    def test_each_test_begins_with_empty_tables(self):
        for alias in KINDS:
            with transaction.atomic(alias):
                self.assertEqual(waybill.testing.events(connections[alias]), [])
                self.assertTrue(waybill.consume_once(connections[alias], "billing", "E1"))
                outbox.append(connections[alias], event())

    test_the_next_one_does_too = test_each_test_begins_with_empty_tables


class Draining:
    databases = set(KINDS)

    def append(self, db, no, order=1, **options):
        with transaction.atomic(db.alias):
            outbox.append(db, waybill.Event(no, ("ORDER", order), "T", {"name": "订单"}, **options))

    def test_a_drain_handles_due_events_and_the_events_that_their_handlers_append(self) -> None:
        def bill(event, db):
            if event.no != "after-paid":
                self.append(db, f"after-{event.no}")
            if event.no == "bad":
                raise waybill.Reject(event.data["name"])

        for alias in KINDS:
            db, handlers = connections[alias], waybill.Handlers(connections[alias], **handling.settings())
            handlers.on("T", inbox="billing")(bill)
            with self.subTest(alias):
                self.append(db, "paid")
                self.append(db, "delayed", 2, delay=timedelta(hours=1))
                self.assertEqual([one.no for one in handlers.drain()], ["paid", "after-paid"])
                self.assertEqual(handlers.drain(), [])
                self.append(db, "bad")
                self.assertRaisesRegex(waybill.Reject, "订单", handlers.drain)
                self.assertNotIn("after-bad", [one.no for one in waybill.testing.events(db)])

    async def test_asynchronous_handlers_see_the_tests_rows(self) -> None:
        db, handlers = django.db.connection, waybill.asyncio.Handlers(django.db.connection, **handling.settings())

        @handlers.on("T")
        async def handle(_: waybill.HandlerEvent) -> None:
            self.assertEqual(len(await sync_to_async(waybill.testing.events)(db)), 1)

        await sync_to_async(self.append)(db, "paid")
        self.assertEqual([one.no for one in await handlers.drain()], ["paid"])


class DrainingInATransaction(Draining, django.test.TestCase):
    pass


class DrainingAfterCommits(Draining, django.test.TransactionTestCase):
    test_the_next_test_can_too = Draining.test_a_drain_handles_due_events_and_the_events_that_their_handlers_append


class Handlers(django.test.TransactionTestCase):
    databases = set(KINDS)

    def test_a_transaction_that_the_handler_marks_for_rollback_makes_the_event_fail(self) -> None:
        for alias in KINDS:
            url, handlers = URLS[alias], waybill.Handlers(connections[alias], **handling.settings())
            handlers.on("T", inbox="billing")(lambda event, db: db.set_rollback(event.no == "E2"))
            handling.add(url, "E1", "E2")
            with self.subTest(alias), handlers:
                self.assertEqual(handling.outcomes(url), [handling.SUCCEEDED, handling.DEAD])
                self.assertEqual(handling.column(url, "event_no", "biz_event_inbox"), ["E1"])

    def test_a_broken_connection_is_replaced(self) -> None:
        statements = {"E1": "SELECT pg_terminate_backend(pg_backend_pid())", "E2": "SELECT 1"}
        handlers = waybill.Handlers(connections["postgres"], **handling.settings(concurrency=1))
        handlers.on("T")(lambda event: connections["postgres"].cursor().execute(statements[event.no]))
        handling.add(URLS["postgres"], *statements)
        with handlers:
            self.assertEqual(handling.outcomes(URLS["postgres"]), [handling.DEAD, handling.SUCCEEDED])

    def test_asynchronous_calls_have_their_own_connections_and_close_them(self) -> None:
        url, used, both = URLS["postgres"], [], asyncio.Barrier(2)
        handlers = waybill.asyncio.Handlers(url, **handling.settings())

        @handlers.on("T")
        async def handle(event: waybill.HandlerEvent) -> None:
            cursor = await sync_to_async(lambda: connections["postgres"].cursor())()
            used.append(cursor.connection)
            if event.no == "E1":
                await asyncio.to_thread(handling.add, url, "E2")
            await both.wait()
            await sync_to_async(cursor.execute)("SELECT 1")

        async def serve() -> list[str]:
            async with handlers:
                return await asyncio.to_thread(handling.outcomes, url)

        handling.add(url, "E1")
        self.assertEqual(asyncio.run(serve()), [handling.SUCCEEDED] * 2)
        self.assertEqual([one.closed for one in set(used)], [True, True])
