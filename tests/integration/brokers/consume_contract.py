"""What `waybill consume` does with a message, whichever broker it came from. Tried on one that starts quickly."""

import json
import os

from tests.integration.brokers.contract import PATIENT
from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED


class ConsumeContract:
    """Beside Contract, whose server, store and topic it uses."""

    def reread(self, store="sqlite:events.db", status=0, **options):
        return self.stage.waybill("consume", self.peer.source(self.topic, **options), "--reread", store=store,
                                  status=status)

    def payloads(self):
        return [json.loads(text) for (text,) in self.stage.rows("event_payload", "publish_status = 0")]

    def test_identical_messages_are_stored_separately_and_can_be_reread_with_a_fixed_mapping(self):
        self.peer.write(self.topic, [*[Message({"Door": "7"}, b'{"open":true}')] * 2, Message({}, b"{}")])
        self.assertIn("accept=any", self.consume(self.stage, status=3).stderr)
        self.assertEqual(self.stage.count("publish_status = ?", FAILED), 3)
        self.stage.waybill("consume", self.peer.source("another", accept="any"), "--reread")
        self.assertIn("aggregate_id={header.door}: the message has no such value",
                      self.reread(aggregate_id="{header.door}", status=3).stderr)
        self.assertEqual(self.stage.rows("aggregate_id", "publish_status = 0"), [("7",), ("7",)])
        self.reread(accept="any")
        self.assertEqual(self.payloads(), [{"open": True}, {"open": True}, {}])
        self.assertEqual(self.stage.count("publish_status <> 0"), 0)

    def test_a_message_over_max_payload_is_stored_as_dead_parts_and_can_be_reread_with_a_higher_limit(self):
        body = os.urandom(30_000)
        self.peer.write(self.topic, [Message({}, body, "image/png"), Message({}, b"1")])
        self.stage.waybill("consume", self.peer.source(self.topic, accept="any", **PATIENT), "--drain",
                           store="sqlite:events.db?max_payload=10000", status=3)
        self.assertEqual((self.stage.count("publish_status = ?", FAILED), self.payloads()), (6, [1]))
        self.reread(accept="any")
        self.assertEqual(self.stage.count("publish_status = ?", FAILED), 0)
        self.stage.waybill("relay", "--drain", "--to", "exec:tee -a body?format=payload")
        self.assertEqual((self.stage.folder / "body").read_bytes(), body + b"1\n")

    def test_a_message_that_was_stored_truncated_is_not_reread(self):
        self.peer.write(self.topic, [Message({}, b"12345")])
        self.consume(self.stage, status=3)
        self.stage.execute("UPDATE biz_outbox_event SET event_payload = json_set(event_payload, '$.body', '123')")
        self.assertIn("not kept whole", self.reread(accept="any", status=3).stderr)

    def test_unreadable_messages_count_against_max_events_and_are_each_stored_once(self):
        self.peer.write(self.topic, [Message({}, b"reading") for _ in range(15)])
        self.stage.waybill("consume", self.peer.source(self.topic, **PATIENT), "--drain", status=1,
                           store="sqlite:events.db?max_events=10")
        self.assertEqual(self.stage.count(), 10)
        self.consume(self.stage, status=3)
        self.assertEqual(self.stage.count(), 15)

    def test_a_cloudevent_already_stored_by_put_is_a_duplicate_and_is_dead_only_if_its_data_differs(self):
        self.stage.waybill("put", stdin='{"specversion":"1.0","id":"C1","source":"till","type":"SOLD","data":1}')
        self.peer.write(self.topic, [self.cloudevent(1, 1), self.cloudevent(1, 2)])
        self.assertIn("seen before 1, kept as dead 1", self.consume(self.stage, status=3).stderr)
