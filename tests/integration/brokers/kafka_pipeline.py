"""Several records of one key in flight. Beside Contract."""

import struct

from tests.integration.brokers.stage import FAILED, SUCCEEDED, event

# With two records in a batch, several batches of one partition are under way when one of them is refused.
SMALL_BATCHES = {"librdkafka": "batch.num.messages=2"}


class KafkaPipeline:
    def largest_record_batch(self):
        """Returns its number of records, from the broker's files."""
        counts = []
        for file in self.peer.folder.glob(f"data/{self.topic}-[0-9]/*.log"):
            log, at = file.read_bytes(), 0
            while at < len(log):
                length, count = struct.unpack_from(">8xi45xi", log, at)
                counts.append(count)
                at += 12 + length
        return max(counts)

    def test_pipeline_sends_the_records_of_a_key_together(self):
        self.put(range(200), aggregates=1)
        self.finish(self.relay())
        self.audit()
        self.assertGreater(self.largest_record_batch(), 1)

    def test_pipeline_no_sends_the_records_of_a_key_one_at_a_time(self):
        self.put(range(20), aggregates=1)
        self.finish(self.relay(pipeline="no"))
        self.audit()
        self.assertEqual(self.largest_record_batch(), 1)

    def test_pipeline_writes_no_later_record_of_a_key_after_the_broker_refuses_one(self):
        """E0 is the first record that its partition gets from the producer; E61 and E122 are amid others."""
        self.topic = "narrow-pipeline"
        self.peer.create(self.topic, {"max.message.bytes": "5000"})
        refused = [0, 61, 122]
        large = {number: {"event_payload": "x" * 6000} for number in refused}
        self.stage.put(event(number, number % 4, topic=self.topic, **large.get(number, {})) for number in range(200))
        behind = {number for first in refused for number in range(first, 200, 4)}
        self.finish(self.relay("--batch", "200", **SMALL_BATCHES), but=len(behind))
        self.assertEqual(self.stage.rows("event_no", "publish_status = ?", FAILED), [(f"E{one}",) for one in refused])
        self.assertEqual(self.stage.rows("event_no", "publish_status = ?", SUCCEEDED),
                         [(f"E{one}",) for one in range(200) if one not in behind])
        self.audit()
