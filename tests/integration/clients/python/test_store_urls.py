"""The ways in which SQLAlchemy names a database, for `deliver` and for handlers."""

import contextlib
import shutil
import unittest
from pathlib import Path

import sqlalchemy
import waybill
from waybill.testing import deliver

from tests.integration.clients import stores
from tests.integration.clients.python.handling import add, new_store, settings


class StoreUrls(unittest.TestCase):
    def setUp(self) -> None:
        url = new_store(self)
        add(url, "E1")
        self.original = Path(url.removeprefix("sqlite:"))
        self.folder = self.original.parent
        self.enterContext(contextlib.chdir(self.folder))

    def assert_reads(self, store: object, file: str) -> None:
        Path(file).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(self.original, file)
        self.assertEqual([event.no for event in deliver(store, **settings())], ["E1"], store)

    def test_a_url_string_a_url_object_and_an_engine_name_the_same_sqlite_file(self) -> None:
        for text, file in {"sqlite:///a.db": "a.db", "sqlite:///./b.db?check_same_thread=false&timeout=9": "b.db",
                           "sqlite+pysqlite:///tmp/c.db": "tmp/c.db", f"sqlite:///{self.folder}/d.db": "d.db",
                           "sqlite:///file:e.db?mode=rwc&uri=true": "e.db", "sqlite:///f%3F #.db": "f? #.db"}.items():
            engine = sqlalchemy.create_engine(text, poolclass=sqlalchemy.NullPool)
            for store in (text, engine.url, engine):
                self.assert_reads(store, file)
            self.assertTrue(sqlalchemy.inspect(engine).has_table("biz_outbox_event"), text)

    def test_a_url_string_with_three_slashes_names_an_absolute_path_if_that_file_exists(self) -> None:
        absolute = f"{self.folder}/a.db"
        Path(absolute).touch()
        self.assert_reads(sqlalchemy.make_url(f"sqlite://{absolute}"), absolute[1:])
        self.assert_reads(f"sqlite://{absolute}?busy_timeout=9s", absolute)

    def test_a_new_sqlite_path_is_relative_or_absolute_depending_on_which_folder_exists(self) -> None:
        Path("only-here").mkdir()
        for path in ("only-here/a.db", f"{self.folder}/b.db"):
            handlers = waybill.Handlers(f"sqlite:///{path.lstrip('/')}", **settings(create_tables=True))
            handlers.on("T")(print)
            with handlers:
                self.assertTrue(Path(path).exists())
        self.folder.relative_to("/").mkdir(parents=True)
        self.assertRaisesRegex(waybill.WaybillError, "may mean", deliver, f"sqlite://{self.folder}/c.db")

    def test_a_database_in_memory_is_refused(self) -> None:
        for text in ("sqlite://", "sqlite+aiosqlite:///", "sqlite:///file:a?mode=memory&uri=true"):
            for store in (text, sqlalchemy.make_url(text)):
                self.assertRaisesRegex(waybill.WaybillError, "give the test a file", deliver, store)

    def test_a_sqlalchemy_url_object_with_special_characters_in_its_password_logs_in(self) -> None:
        url, password = new_store(self, "mariadb"), "a@b/c %41+?#:"
        add(url, "E1")
        parsed = sqlalchemy.make_url(url)
        user = parsed.database
        stores.run_sql(url, f"GRANT ALL ON {parsed.database}.* TO {user} IDENTIFIED BY '{password}'")
        self.addCleanup(stores.run_sql, url, f"DROP USER {user}")
        store = parsed.set("mysql+pymysql", user, password, query={"charset": "utf8mb4"})
        self.assertEqual([event.no for event in deliver(store, **settings())], ["E1"])
