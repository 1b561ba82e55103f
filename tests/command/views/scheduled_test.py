"""scheduled_test.py WAYBILL sqlite|mariadb|mysql9|postgres: scheduled events that plain SQL moves and deletes."""

import json
import os
import random
import subprocess
import sys
import tempfile
import unittest
from collections import defaultdict
from pathlib import Path

from tests.command.views import meters

COMMAND, KIND = sys.argv[1:3]
TIME = {"sqlite": "({}) * 1000000", "postgres": "to_timestamp({})"}.get(KIND, "TIMESTAMPADD(SECOND, {}, '1970-01-01')")
START = 1_700_000_000
FAR = TIME.format(2_100_000_000)


class Scheduled(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="waybill-scheduled.", dir="/tmp")))
        os.chmod(cls.folder, 0o711)  # Root's PostgreSQL runs as another user.
        cls.database = cls.enterClassContext(meters.started(KIND, cls.folder))

    def create(self, name):
        self.url = self.database.create(name)
        self.waybill("init")

    def waybill(self, line, *more):
        return subprocess.run([COMMAND, *line.split(), *more, "--quiet", "--store", self.url],
                              stdout=subprocess.PIPE, text=True, check=True).stdout

    def insert(self, number, aggregate, created, due="NULL"):
        self.database.run(f"""
            INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,
                publish_channel, event_payload, create_time, next_retry_time)
            VALUES ('{number}', 'ORDER', '{aggregate}', 'PAID', 'shop', 'MQ', '{{}}', {TIME.format(created)}, {due})""")

    def update(self, number, what):
        self.database.run(f"UPDATE biz_outbox_event SET {what} WHERE event_no = '{number}'")

    def drain(self, flags=""):
        return self.waybill(f"relay --to stdout: --drain --upkeep-every never {flags}",
                            "--allow-destination", f"exec:tee -a {self.folder}/copy")

    def test_after_an_outage_a_route_and_a_subscription_get_the_order_of_the_times(self):
        for seed, flags in enumerate(["", "--write-once=false --batch 7"]):
            self.create(f"outage{seed}")
            copy = self.folder / "copy"
            copy.write_text("")
            self.waybill("subscriptions add copy --to", f"exec:tee -a {copy}")
            dice, expected = random.Random(seed), defaultdict(list)
            for n in range(40):
                self.insert(f"timeout{n}", n % 4, START, FAR)
            self.assertEqual(self.drain(flags), "")
            for n, due in enumerate(dice.sample(range(START + 11, START + 400, 2), 40)):
                if n % 7 == 0:
                    self.database.run(f"DELETE FROM biz_outbox_event WHERE event_no = 'timeout{n}'")
                elif n % 7 == 1:
                    self.update(f"timeout{n}", "publish_status = 4")
                elif n % 7 != 2:
                    self.update(f"timeout{n}", f"next_retry_time = {TIME.format(due)}")
                    expected[n % 4].append((due, f"timeout{n}"))
            for n in range(40):
                self.insert(f"payment{n}", n % 4, START + 10 * n)
                expected[n % 4].append((START + 10 * n, f"payment{n}"))
            for lines in self.drain(flags), copy.read_text():
                arrived = [json.loads(line)["id"] for line in lines.splitlines()]
                self.assertEqual(len(arrived), sum(map(len, expected.values())))
                for events in expected.values():
                    numbers = [number for _, number in sorted(events)]
                    self.assertEqual([number for number in arrived if number in numbers], numbers)

    def test_a_row_in_progress_without_a_lease_is_taken_over_one_lease_after_its_last_change(self):
        self.create("leaseless")
        for number, changed in ("old", TIME.format(START)), ("young", FAR):
            self.insert(number, number, START)
            self.update(number, f"publish_status = 1, update_time = {changed}")
        self.assertEqual(json.loads(self.drain())["id"], "old")
        self.assertEqual(self.database.run("SELECT publish_status FROM biz_outbox_event ORDER BY id"), [(2,), (1,)])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
