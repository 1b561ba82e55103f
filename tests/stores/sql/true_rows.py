"""Cases of own_tables_test.py: what the application's own SQL sees of a write-once relay on a server."""

import json
import subprocess
import tempfile

from tests.support.testkit import Session, eventually

BATCH = 10
# The reference schema's statement, which names one id.
CANCEL = """UPDATE biz_outbox_event
            SET publish_status = 4, fail_reason = 'closed', locked_by = NULL, lock_until = NULL, update_time = NOW()
            WHERE id = ? AND deleted = 0 AND publish_status IN (0, 3)"""


class TrueRows:
    def put_backlog(self, count):
        self.waybill("init")
        events = ({"event_no": f"E{n}", "aggregate_type": "ORDER", "aggregate_id": str(n), "event_type": "T",
                   "event_payload": {}} for n in range(1, count + 1))
        self.waybill("put", stdin="\n".join(map(json.dumps, events)))

    def start_relay(self, output, *words):
        relay = self.enterContext(subprocess.Popen(
            [self.command, "relay", "--store", self.url, "--to", "stdout:", "--batch", str(BATCH), *words],
            stdout=output, stderr=subprocess.PIPE, text=True))
        self.addCleanup(relay.kill)
        return relay

    def count_in(self, status):
        return self.sql(f"SELECT COUNT(*) FROM biz_outbox_event WHERE publish_status = {status}")[0][0]

    def test_a_cancel_by_sql_reports_no_row_whose_event_arrived_before_the_last_batch(self):
        self.put_backlog(400)
        relay = self.start_relay(subprocess.PIPE)  # It goes on only as fast as the pipe is read.
        for _ in range(20 * BATCH):
            relay.stdout.readline()
        for number in range(1, 19 * BATCH + 1):
            self.sql(CANCEL, number)
        self.assertEqual(self.count_in(4), 0)
        self.assertEqual(self.count_in(1), 0)  # The relay does go without claims.

    def test_a_locked_row_holds_up_no_other_aggregate_and_is_written_when_its_lock_ends(self):
        self.put_backlog(60)
        output = self.enterContext(tempfile.TemporaryFile())
        with Session(self.url) as locker:
            locker.each("BEGIN", "SELECT id FROM biz_outbox_event WHERE id = 35 FOR UPDATE")
            relay = self.start_relay(output, "--drain")
            eventually(lambda: self.count_in(2) == 59, "the other events")
        self.assertEqual((relay.wait(), self.count_in(2)), (0, 60))
        output.seek(0)
        self.assertEqual(len(output.readlines()), 60)

    def test_a_relay_that_stops_says_so_if_a_delivered_event_stays_locked(self):
        self.put_backlog(60)
        with Session(self.url) as locker:
            locker.each("BEGIN", "SELECT id FROM biz_outbox_event WHERE id = 35 FOR UPDATE")
            relay = self.start_relay(subprocess.DEVNULL, "--shutdown-deadline", "1s")
            eventually(lambda: self.count_in(2) == 59, "the other events")
            relay.terminate()
            self.assertIn("delivered again", relay.communicate()[1])
        self.assertEqual(self.deliver(), ["E35"])
