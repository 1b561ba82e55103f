"""`waybill backup` and `waybill restore`."""

import contextlib
import json
import shutil
import sqlite3
import subprocess
import threading
import unittest

from tests.command.serve.running import has
from tests.command.serve.server import PATIENCE, WAYBILL, Shop, mysql_servers, stop
from tests.command.serve.world import World, event, eventually


class Backup(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.folder = self.world.folder

    def said(self, *words, **more):
        done = self.world.waybill(*words, **more)
        return done.stdout + done.stderr

    def back_up_two_of_four(self):
        self.world.put([event(1), event(2)])
        self.assertIn("2 events backed up", self.said("backup", "copy"))
        self.world.put([event(3), event(4)])

    def test_a_backup_is_a_consistent_snapshot_while_others_write(self):
        done = threading.Event()

        def write():
            with contextlib.closing(sqlite3.connect(self.folder / "events.db", timeout=PATIENCE)) as shop:
                shop.executescript("PRAGMA wal_autocheckpoint = 0; CREATE TABLE orders (id INTEGER PRIMARY KEY)")
                while not done.wait(0.005):
                    shop.executescript(
                        "BEGIN IMMEDIATE; INSERT INTO orders DEFAULT VALUES; INSERT INTO biz_outbox_event (event_no, "
                        "aggregate_type, aggregate_id, event_type, event_source, publish_channel, event_payload) "
                        "VALUES (last_insert_rowid(), 'a', 'a', 'a', 'a', 'MQ', '1'); COMMIT")

        relay = self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", "--to", "stdout:", "--quiet",
                                 stdout=subprocess.DEVNULL)
        writer = threading.Thread(target=write)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(done.set)
        eventually(lambda: self.world.lines("list", "--status", "succeeded"))
        events = self.world.lines("backup", "copy")[0]["events"]
        done.set()
        with contextlib.closing(sqlite3.connect(self.folder / "copy")) as copy:
            self.assertEqual(copy.execute("SELECT count(*) FROM orders").fetchone(), (events,))
            self.assertEqual([path.name for path in self.folder.glob("copy*")], ["copy"])
        self.assertIn("is in use", self.said("restore", "copy", "--force", status=1))
        self.assertEqual(stop(relay), 0)

    def test_a_restore_is_not_reported_as_data_loss_and_reuses_no_id(self):
        self.back_up_two_of_four()
        (self.folder / "events.db").chmod(0o660)
        self.assertIn("--force", self.said("restore", "copy", status=1))
        self.assertIn("lacks the events with the ids 3 to 4", self.said("restore", "copy", "--force"))
        self.assertEqual((self.folder / "events.db").stat().st_mode & 0o777, 0o660)
        self.assertIn("restored from the backup of", self.said("doctor"))
        self.world.put([event(5)])
        self.assertEqual(sorted(row["id"] for row in self.world.lines("list")), ["1", "2", "5"])
        self.said("show", "E4", store="sqlite:events.db.replaced-1")

    def test_a_backup_copied_into_place_by_hand_is_distinguished_from_a_lost_file(self):
        self.back_up_two_of_four()
        shutil.copy(self.folder / "copy", self.folder / "events.db")
        self.assertIn("the backup of", self.said("doctor"))
        self.assertIn("was restored from the backup of", self.said("put"))
        (self.folder / "events.db").unlink()
        self.assertIn("is gone", self.said("relay", "--to", "stdout:", "--drain", "--create-tables"))

    def test_backup_refuses_unsafe_target_paths_and_restore_refuses_damaged_files(self):
        self.back_up_two_of_four()
        whole = (self.folder / "copy").read_bytes()
        for words in (["copy"], ["events.db", "--force"], ["events.db-wal"], [".", "--force"], ["no/where"]):
            self.said("backup", *words, status=1)
        for damaged in (b"", b"text" * 999, whole[:-5000], whole[:12288] + b"\xff" * 8192 + whole[20480:]):
            (self.folder / "bad").write_bytes(damaged)
            self.said("restore", "bad", "--force", status=1)
        self.assertEqual(len(self.world.lines("list")), 4)
        self.assertEqual(list(self.folder.glob("*.partial*")), [])
        (self.folder / "events.db").write_bytes(b"damaged" * 999)
        self.assertIn("2 events restored", self.said("restore", "copy", "--force"))

    @unittest.skipUnless(has("mysql"), "built without MySQL")
    def test_a_backup_of_one_mysql_server_restores_to_another_and_back_with_the_same_events(self):
        odd = "'\"\\ \n;{x} -- 😀"
        with Shop(mysql_servers()[0], "from") as first, Shop(mysql_servers()[-1], "to") as second:
            def shown(shop):
                return [json.loads(self.said("show", number, "--json", store=shop.url)) for number in ("E1", "E2")]

            self.said("init", store=first.url)
            lines = "".join(json.dumps(event(number, event_payload=[odd], remark=odd)) + "\n" for number in (1, 2))
            self.said("put", stdin=lines, store=first.url)
            self.said("cancel", "E2", store=first.url)
            self.said("archive", "--before", "2100-01-01T00:00:00Z", store=first.url)
            before = shown(first)
            self.said("backup", "a.sql", store=first.url)
            self.assertIn("2 events restored", self.said("restore", "a.sql", store=second.url))
            self.said("put", stdin=json.dumps(event(3)), store=second.url)
            self.assertGreater(json.loads(self.said("show", "E3", "--json", store=second.url))["id"], before[1]["id"])
            self.said("backup", "b.sql", store=second.url)
            tables = subprocess.check_output(second.client("SHOW TABLES", second.name), text=True).split()[1:]
            dump = (self.folder / "b.sql").read_bytes()
            self.assertEqual([name for name in tables if f"`{name}`".encode() not in dump],
                         ["waybill_lock", "waybill_schema"])
            (self.folder / "bad.sql").write_bytes(dump.replace(b"'E3'", b"'E4'"))
            self.assertIn("damaged", self.said("restore", "bad.sql", "--force", store=first.url, status=1))
            self.assertIn("--force", self.said("restore", "b.sql", store=first.url, status=1))
            self.assertIn("3 events restored", self.said("restore", "b.sql", "--force", store=first.url))
            self.assertEqual(shown(first), before)
            subprocess.run(second.client(f"source {self.folder}/a.sql", second.name), check=True)
            self.assertEqual(shown(second), before)


if __name__ == "__main__":
    unittest.main()
