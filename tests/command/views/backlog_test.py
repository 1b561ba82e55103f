"""backlog_test.py WAYBILL sqlite|mariadb|mysql9|postgres: what a relay pays for each event of a backlog."""

import json
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests.command.views import meters

COMMAND, KIND = sys.argv[1:3]
SECONDS_AGO = {"sqlite": "(strftime('%s', 'now') - ({})) * 1000000", "postgres": "now() - ({}) * interval '1 second'"}


def seconds_ago(count):
    return SECONDS_AGO.get(KIND, "UTC_TIMESTAMP() - INTERVAL ({}) SECOND").format(count)


class Backlog(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="waybill-backlog.", dir="/tmp")))
        os.chmod(cls.folder, 0o711)  # Root's PostgreSQL runs as another user.
        cls.database = cls.enterClassContext(meters.started(KIND, cls.folder))

    def create(self, name):
        self.url, self.rows = self.database.create(name), 0
        self.waybill("init")
        self.drain(0)

    def waybill(self, line):
        """Returns what the command has read, and the bytes that it has written."""
        before = self.database.read(None)
        with open(self.folder / "out", "w") as out, \
                subprocess.Popen([COMMAND, *line.split(), "--quiet", "--store", self.url], stdout=out) as process:
            os.waitid(os.P_PID, process.pid, os.WEXITED | os.WNOWAIT)  # Until it is reaped, /proc has its counters.
            read = self.database.read(process.pid) - before
            written = int(re.search(r"wchar: (\d+)", Path(f"/proc/{process.pid}/io").read_text())[1])
        self.assertEqual(process.returncode, 0)
        return read, written

    def insert(self, count, aggregate="n", due="NULL", status=0):
        self.database.run(f"""
            INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,
                publish_channel, event_payload, publish_status, next_retry_time)
            WITH RECURSIVE numbers (n) AS
                (SELECT {self.rows + 1} UNION ALL SELECT n + 1 FROM numbers WHERE n < {self.rows + count})
            SELECT {self.database.number}, 'ORDER', {aggregate}, 'PAID', 'shop', 'MQ', '{{}}', {status}, {due}
            FROM numbers ORDER BY n""")
        self.rows += count
        self.database.settle()

    def drain(self, expected, flags=""):
        cost = self.waybill(f"relay --to stdout: --drain --upkeep-every never {flags}")
        events, last = [json.loads(line) for line in (self.folder / "out").read_text().splitlines()], {}
        self.assertEqual(len(events), expected)
        for event in events:
            self.assertGreater(int(event["id"][1:]), last.get(event["subject"], 0))
            last[event["subject"]] = int(event["id"][1:])
        return cost

    def test_reads_per_event_do_not_grow_with_a_backlog_of_mixed_due_times(self):
        due = seconds_ago("n * n % 7919")
        costs = []
        for count in 600, 6000:
            self.create(f"mixed{count}")
            self.insert(count, "n % 5", due)
            costs.append(self.drain(count)[0] / count)
            claims = self.database.run("SELECT COUNT(DISTINCT last_publish_time) FROM biz_outbox_event")[0][0]
            print(f"{count} events: {claims} claims, and {costs[-1]:.1f} {self.database.unit} read for each")
            self.assertLess(claims, 50 + count / 20)
        self.assertLess(costs[1], 2 * costs[0])

    def assert_same_cost_at_any_length(self, name, read_for):
        costs = []
        for count in 2000, 8000:
            self.create(f"{name}{count}")
            costs.append(read_for(count) / count)
            print(f"{name}, {count} events: {costs[-1]:.1f} {self.database.unit} read for each")
        self.assertLess(costs[1], 1.5 * costs[0])

    def test_reads_per_event_do_not_grow_with_the_backlog_of_one_aggregate_that_was_blocked(self):
        def read_for(count):
            self.insert(1, "'BIG'", status=3)
            self.insert(count, "'BIG'")
            self.drain(0, "--write-once=false")  # The next relay begins behind them.
            self.database.run("UPDATE biz_outbox_event SET publish_status = 4 WHERE publish_status = 3")
            return self.drain(count, "--write-once=false --batch 100")[0]

        self.assert_same_cost_at_any_length("blocked", read_for)

    def test_reads_per_event_do_not_grow_when_one_aggregate_becomes_due_in_reverse_order(self):
        def read_for(count):
            self.insert(count, "CASE WHEN n % 100 = 0 THEN n ELSE 0 END", seconds_ago("n"))
            return self.drain(count, "--batch 100")[0]

        self.assert_same_cost_at_any_length("reversed", read_for)

    def test_new_events_cost_the_same_beside_any_number_of_scheduled_ones(self):
        for name, flags in ("once", "--batch 10"), ("claims", "--batch 10 --write-once=false"):
            costs = []
            for count in 3000, 30_000:
                self.create(f"{name}{count}")
                self.insert(count, due=self.database.tomorrow)
                self.insert(10)
                # What a run costs once, such as its summary, is no matter of the events.
                once = self.drain(10, flags)[0]
                self.insert(510)
                costs.append((self.drain(510, flags)[0] - once) / 500)
                print(f"{name}, beside {count} scheduled events: {costs[-1]:.1f} {self.database.unit} read for each")
            self.assertLess(costs[1], 1.5 * max(costs[0], 1))

    def test_write_once_keeps_working_next_to_thousands_of_waiting_events(self):
        self.create("waiting")
        self.insert(1500, due=self.database.tomorrow)
        self.insert(1500, due=self.database.tomorrow, status=3)
        self.insert(30, "(n - 3000) * 100")  # Half of these pass a scheduled event, and half wait for a retry.
        self.insert(4000)
        self.database.run("CREATE TABLE claims (id BIGINT)")
        note = "INSERT INTO claims SELECT NEW.id FROM (SELECT 1) AS one WHERE NEW.publish_status = 1;"
        action = f"BEGIN {note} END"
        if KIND == "postgres":
            self.database.run("CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql "
                              f"AS 'BEGIN {note} RETURN NEW; END'")
            action = "EXECUTE FUNCTION note()"
        self.database.run(f"CREATE TRIGGER noting AFTER UPDATE ON biz_outbox_event FOR EACH ROW {action}")
        self.drain(4015)
        self.assertLess(self.database.run("SELECT COUNT(*) FROM claims")[0][0], 2000)

    if KIND == "sqlite":
        def test_events_of_many_aggregates_cause_about_as_many_disk_writes_as_those_of_one(self):
            written = []
            for aggregates in 1, 10_000:
                self.create(f"aggregates{aggregates}")
                lines = (json.dumps({"event_no": f"E{n:06}", "aggregate_type": "ORDER", "event_type": "PAID",
                                     "aggregate_id": n * 7919 % aggregates, "event_payload": {}})
                         for n in range(1, 10_001))
                (self.folder / "in").write_text("\n".join(lines))
                written.append(self.waybill(f"put {self.folder}/in")[1] + self.drain(10_000)[1])
            self.assertLess(written[1], 1.3 * written[0])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
