"""Cases of own_tables_test.py: rows that a constraint or a trigger refuses to change.

A database's refusals(condition) returns its ways to refuse an UPDATE, each as the statements that begin and end it.
"""

import json
import subprocess
import tempfile

from tests.support.testkit import eventually

NUMBERS = [f"E{n}" for n in range(1, 10)]


class RefusedRows:
    def each_refusal(self, condition, *rules):
        """Yields the statement that ends each, with new events. E3 and E6 are of one aggregate."""
        self.waybill("init")
        if rules:
            self.waybill("rules", *rules)
        for begin, end in self.refusals(condition):
            self.sql("DELETE FROM biz_outbox_event")
            for number in NUMBERS:
                self.insert(number, aggregate_id="E3" if number == "E6" else number)
            self.sql(begin)
            yield end

    def numbers_in(self, status):
        return [number for (number,) in
                self.sql(f"SELECT event_no FROM biz_outbox_event WHERE publish_status = {status} ORDER BY id")]

    def test_rows_whose_update_is_refused_block_only_their_own_aggregates(self):
        for end in self.each_refusal("NEW.event_no IN ('E3', 'E8')", "write-once=no"):
            relay = self.waybill("relay", "--drain", "--to", "stdout:")
            self.assertEqual([json.loads(line)["id"] for line in relay.stdout.splitlines()],
                             ["E1", "E2", "E4", "E5", "E7", "E9"])
            self.assertRegex(relay.stderr, "(?s)row of event E3 .*refuses.*row of event E8")
            self.assertIn("refuses to change the row of event E3", self.waybill("check", status=2).stdout)
            self.assertEqual(self.deliver(), [])
            self.sql(end)
            self.assertEqual(self.deliver(), ["E3", "E6", "E8"])
            self.assertEqual(self.findings(), {})

    def test_a_running_relay_delivers_a_row_once_its_update_is_no_longer_refused(self):
        end = next(self.each_refusal("NEW.event_no = 'E3'", "write-once=no"))
        log = self.enterContext(tempfile.TemporaryFile())
        with subprocess.Popen([self.command, "relay", "--store", self.url, "--to", "stdout:"], stdout=log,
                              stderr=log) as relay:
            try:
                eventually(lambda: len(self.numbers_in(2)) == 7, "the other events")
                self.sql(end)
                eventually(lambda: self.numbers_in(2) == NUMBERS, "the refused event")
            finally:
                relay.terminate()

    def test_a_delivered_event_whose_row_cannot_be_marked_succeeded_becomes_dead_and_is_not_resent(self):
        for end in self.each_refusal("NEW.event_no = 'E3' AND NEW.publish_status = 2"):
            self.assertEqual(self.deliver(), NUMBERS)
            self.assertEqual((len(self.numbers_in(2)), self.numbers_in(3)), (8, ["E3"]))
            self.assertRegex(self.waybill("list", "--status", "dead", "--json").stdout, "was delivered, but .*refuses")
            self.sql(end)
            self.assertEqual(self.deliver(), [])

    def test_an_expired_lease_whose_row_refuses_updates_does_not_block_other_events(self):
        for end in self.each_refusal("NEW.event_no = 'E3' AND NEW.publish_status <> 1"):
            self.sql("UPDATE biz_outbox_event SET publish_status = 1, locked_by = 'gone', lock_until = ?", self.time(0))
            self.deliver()
            self.assertEqual(self.numbers_in(1), ["E3"])
            self.assertIn("row of event E3", self.findings()["refused-row"])
            self.sql(end)

    def test_a_write_once_relay_does_not_keep_sending_an_event_whose_row_refuses_updates(self):
        for end in self.each_refusal("NEW.event_no = 'E8'"):
            self.assertEqual(self.deliver_in_pairs(), NUMBERS)
            self.assertEqual(self.numbers_in(0), ["E8"])
            self.assertIn("row of event E8", self.findings()["refused-row"])
            self.assertEqual(self.deliver(), [])
            self.sql(end)
            self.assertEqual(self.deliver(), ["E8"])  # Its row could not say that it had arrived.
            self.assertEqual(self.numbers_in(2), NUMBERS)

    def deliver_in_pairs(self):
        """Full batches make a write-once relay go on without claims."""
        relay = self.waybill("relay", "--drain", "--to", "stdout:", "--batch", "2")
        return sorted(json.loads(line)["id"] for line in relay.stdout.splitlines())
