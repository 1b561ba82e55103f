"""On a server that is not in UTC, Waybill asks for the zone of times that name none. The argument is the kind of
server. Its machine is in London, which is in UTC only in winter."""

import re
import shlex
import subprocess
import sys
import unittest
from contextlib import ExitStack

from tests.support.testkit import LOG_OPTIONS, Server, Session, changed, unique_name
from tests.stores.times.stores import OnStore


class OnServer(OnStore):
    server = None

    def setUp(self):
        super().setUp()
        self.name = unique_name()
        self.server.sql(f"CREATE DATABASE {self.name}")
        self.url = changed(self.server.url, database=self.name)
        self.put_server_in(self.east)

    def sql(self, *statements):
        with Session(self.url) as session:
            return session.each(*statements)

    def question(self, *words, status=2):
        """Returns the commands that the refusal offers, by their zones."""
        done = self.call(*words)
        self.assertEqual(done.returncode, status, done.stdout + done.stderr)
        commands = re.findall(r"`(waybill [^`]*time_zone=([^'`]+)')`", done.stdout + done.stderr)
        return {zone: command for command, zone in commands}

    def answer(self, command):
        program, *words = shlex.split(command.replace("waybill@", "waybill:waybill@"))
        self.assertEqual(program, "waybill")
        subprocess.run([self.words("")[0], *words], check=True, capture_output=True)

    def run_printed_sql(self):
        self.run_script(self.ok("init", "--print-sql"))

    def create_jobs(self, kind):
        self.sql(f"CREATE TABLE jobs (id INT PRIMARY KEY, body TEXT, done INT DEFAULT 0, made {kind} NULL, "
                 f"due {kind} NULL, sent {kind} NULL)")
        self.adopt()

    def insert_job(self, key=1):
        self.sql(f"INSERT INTO jobs (id, body, made, due) VALUES ({key}, '1', NOW(), NOW() - INTERVAL '1' SECOND)")

    def test_the_first_init_of_an_existing_table_asks_once(self):
        self.create_jobs(self.zoneless)
        commands = self.question("init")
        self.assertEqual(list(commands), [self.east, "UTC"])
        self.answer(commands[self.east])
        self.ok("init")
        self.insert_job()
        self.assert_now(self.deliver())

    def test_an_existing_table_whose_times_name_their_zone_needs_no_answer(self):
        self.create_jobs(self.zoned)
        self.ok("init")
        self.insert_job()
        self.assert_now(self.deliver())

    def test_an_existing_table_that_is_in_use_stays_in_the_servers_zone(self):
        self.put_server_in(self.utc)
        self.create_jobs(self.zoneless)
        self.ok("init")
        self.put_server_in(self.east)
        self.ok("init")
        self.insert_job()
        self.assert_now(self.deliver())

    def test_the_first_relay_asks_for_an_existing_table_that_a_script_has_set_up(self):
        self.create_jobs(self.zoneless)
        self.run_printed_sql()
        self.insert_job()
        for _ in range(2):
            commands = self.question("relay", "--to", "stdout:", "--drain")
        self.answer(commands[self.east])
        self.assert_now(self.deliver())

    def test_a_zone_that_is_utc_only_in_winter_is_asked_for(self):
        self.put_server_in(self.london)
        self.create_jobs(self.zoneless)
        self.assertEqual(list(self.question("init")), [self.offered_for_london, "UTC"])

    def test_setup_asks_and_writes_no_file(self):
        self.create_jobs(self.zoneless)
        file = self.folder / "waybill.toml"
        self.assertEqual(list(self.question("setup", "--to", "stdout:", "-o", file, status=1)), [self.east, "UTC"])
        self.assertFalse(file.exists())

    def test_a_logs_source_asks_at_its_first_start(self):
        self.sql(f"""CREATE TABLE outbox (id BIGINT PRIMARY KEY, business_id TEXT, message_type TEXT, payload TEXT,
                     status VARCHAR(9) DEFAULT 'PENDING', retry_count INT, create_time {self.zoneless},
                     update_time {self.zoneless})""",
                 "INSERT INTO outbox VALUES (1, '7', 'PAID', '1', DEFAULT, 0, NOW(), NOW())")
        source, self.url = f"{self.url}?table=outbox&slot={self.name}", f"sqlite:{self.folder}/buffer.db"
        self.ok("init")
        refused = self.call("relay", "--from", source, "--to", "stdout:", "--drain")
        self.assertEqual((refused.returncode != 0, refused.stdout), (True, ""))
        self.assertIn("time_zone=UTC", refused.stderr)
        self.assertIn("PAID", self.ok("relay", "--from", f"{source}&time_zone=UTC", "--to", "stdout:", "--drain"))
        self.ok("relay", "--from", source, "--to", "stdout:", "--drain")


class Postgres(OnServer):
    zoneless, zoned = "timestamp", "timestamptz"
    utc, east, london, offered_for_london = "Etc/UTC", "Asia/Shanghai", "Europe/London", "Europe/London"

    def put_server_in(self, zone):
        self.server.sql(f"ALTER DATABASE {self.name} SET timezone = '{zone}'")

    def run_script(self, script):
        self.sql(script)

    def test_waybills_own_tables_need_no_zone(self):
        self.ok("init")
        self.insert("E1", create_time="NOW()")
        self.assert_now(self.deliver())


class Mysql(OnServer):
    zoneless, zoned = "DATETIME", "TIMESTAMP"
    utc, east, london, offered_for_london = "+00:00", "+08:00", "SYSTEM", "AREA/CITY"

    def put_server_in(self, zone):
        self.server.sql(f"SET GLOBAL time_zone = '{zone}'")

    def run_script(self, script):
        self.sql(*script.strip().split(";\n\n"))

    def test_the_first_init_changes_nothing_without_the_zone_and_each_offered_command_works(self):
        for zone, clock in (self.east, "NOW()"), ("UTC", "UTC_TIMESTAMP()"):
            commands = self.question("init")
            self.assertEqual(self.sql("SHOW TABLES"), [])
            self.answer(commands[zone])
            self.ok("init")
            self.insert("due", create_time=clock, next_retry_time=clock)
            self.insert("later", create_time=clock, next_retry_time=f"{clock} + INTERVAL 2 HOUR")
            self.assertEqual(list(self.deliver()), ["due"])
            self.server.sql(f"DROP DATABASE {self.name}", f"CREATE DATABASE {self.name}")

    def test_the_first_relay_on_a_scripts_tables_asks_and_doctor_says_so(self):
        self.run_printed_sql()
        self.insert("due", create_time="NOW()", next_retry_time="NOW()")
        self.assertIn("time_zone=UTC", self.told())
        for words in ["init"], ["relay", "--to", "stdout:"], ["relay", "--to", "stdout:", "--create-tables"]:
            commands = self.question(*words)
        self.answer(commands[self.east])
        self.assert_now(self.deliver())

    def test_an_init_for_an_existing_table_leaves_the_question_for_the_outbox_open(self):
        self.create_jobs(self.zoned)
        self.ok("init")
        self.config = []
        self.assertIn("UTC", self.question("relay", "--to", "stdout:", "--drain"))

    def check_that_the_store_stays_in_utc(self):
        self.put_server_in(self.east)
        self.ok("init")
        self.put("due")
        self.assert_now(self.deliver())
        self.assertEqual(self.sql("SELECT value FROM waybill_note WHERE name = 'time zone'"), [])

    def test_a_store_that_init_has_made_without_a_zone_stays_in_utc(self):
        self.put_server_in(self.utc)
        self.ok("init")
        self.check_that_the_store_stays_in_utc()

    def test_a_scripts_store_on_which_a_relay_has_run_stays_in_utc(self):
        self.put_server_in(self.utc)
        self.run_printed_sql()
        self.deliver()
        self.check_that_the_store_stays_in_utc()

    def test_a_scripts_store_from_which_a_program_has_delivered_stays_in_utc(self):
        self.run_printed_sql()
        self.insert("done", publish_status=2, last_publish_time="'2026-01-02 03:04:05.678901'")
        self.check_that_the_store_stays_in_utc()

    def test_setup_takes_the_zone_of_a_driver_only_if_the_server_agrees_all_year(self):
        def set_up(zone):
            return subprocess.run([self.words("")[0], "setup", "--store", f"jdbc:{self.url}?serverTimezone={zone}",
                                   "--to", "stdout:", "--json", "--force"], cwd=self.folder, text=True,
                                  capture_output=True).returncode

        self.assertEqual([set_up(zone) for zone in ("GMT%2B8", "UTC")], [0, 1])
        self.put_server_in(self.london)
        self.assertEqual([set_up(zone) for zone in ("Europe/London", "UTC", "GMT%2B1")], [0, 1, 1])


if __name__ == "__main__":
    kind = sys.argv.pop(1)
    with ExitStack() as stack:
        OnServer.server = Server.of(stack, kind, *LOG_OPTIONS[kind])
        OnServer.server.launcher = ["env", "TZ=Europe/London"]
        OnServer.server.start()
        unittest.main(defaultTest="Postgres" if kind == "postgres" else "Mysql")
