"""A store against a Kafka topic. Run it with `tools/broker-server python`."""

import contextlib
import json
import unittest
from typing import Any

from kafka import TopicPartition

from tests.integration.brokers.kafka_peer import Kafka
from tests.command.reconcile.outbox import WithOutbox, drain, hours_ago
from tests.support.testkit import PATIENCE, TOOLS, new_folder, run, sql, unique_name, waybill


class Topics(WithOutbox):
    @classmethod
    def setUpClass(cls) -> None:
        cls.kafka = Kafka(new_folder(cls.enterClassContext(contextlib.ExitStack())) / "broker")
        cls.kafka.settings = ("auto.create.topics.enable=true",)
        cls.addClassCleanup(run, TOOLS / "broker-server", "kill", cls.kafka.folder)
        cls.kafka.start()
        cls.admin = cls.enterClassContext(cls.kafka.client("KafkaAdminClient"))
        cls.producer = cls.enterClassContext(cls.kafka.client("KafkaProducer", retries=100))

    def setUp(self) -> None:
        super().setUp()
        waybill("init", self.store)

    def new_topic(self, settings: dict[str, str] | None = None, **options: str) -> None:
        self.topic = unique_name()
        self.kafka.create(self.topic, settings)
        self.read_with(**options)

    def read_with(self, **options: str) -> None:
        self.other_side = ["--against", self.kafka.url(self.topic, **options)]

    def write(self, key: str, value: bytes = b"{}", producer: Any = None, **more: Any) -> None:
        (producer or self.producer).send(self.topic, value, key.encode(), partition=0, **more).get(PATIENCE)

    def test_missing_events_are_found_in_a_topic_for_each_message_mode(self) -> None:
        for mode, accept in [("binary", "events"), ("structured", "events"), ("minimal", "minimal"),
                             ("debezium", "debezium"), ("debezium-json", "debezium")]:
            with self.subTest(mode):
                self.new_topic(accept=accept)
                self.other_side += ["--type", mode]
                relay = ("relay", self.store, "--to", self.kafka.url(self.topic, mode=mode), "--drain")
                self.put(f"{mode} lost", event_type=mode)
                drain(self.store)
                self.put(f"{mode}~é", event_type=mode)
                waybill("put", self.store, stdin=json.dumps(
                    {"specversion": "1.0", "id": mode * 20, "source": "shop", "type": mode, "data": {}}))
                waybill(*relay)
                self.expect("missing", [f"{mode} lost"], "--send-again", arrived=2, sent_again=1)
                waybill(*relay)
                self.expect("complete", [], arrived=3)

    def test_events_routed_to_other_topics_or_destinations_are_not_reported_as_missing(self) -> None:
        topics = []
        for _ in range(3):
            self.new_topic()
            topics.append(self.topic)
        empty, users, orders = topics
        for topic in (orders, users, "mail"):
            self.put(f"to {topic}", topic=topic)
        config = self.folder / "waybill.toml"
        config.write_text('[[route]]\nmatch = "mail"\nto = "stdout:"\n'
                          f'[[route]]\nname = "kafka"\nto = "{self.kafka.url("{topic}")}"\n')
        waybill("relay", self.store, "-c", config, "--drain")
        self.expect("inconclusive", [], "--send-again", arrived=1, uncertain=2)  # The store has only the label.
        known = ("-c", str(config), "--send-again")
        self.expect("complete", [], *known, arrived=1, elsewhere=2)
        self.put("lost", topic=empty)
        sql(self.store, "UPDATE biz_outbox_event SET publish_status = 2")
        other_cluster = self.kafka.url(empty, host=f"localhost:{self.kafka.port}")
        self.other_side = ["--against", other_cluster]
        self.expect("inconclusive", [], *known, elsewhere=3, uncertain=1)
        self.other_side = ["--against", self.kafka.url(empty)]
        self.expect("missing", ["lost"], *known, elsewhere=3)
        self.expect("missing", ["lost"], *known, "--topic", empty, sent_again=1)

    def test_records_of_another_sender_are_matched_by_a_configurable_event_number(self) -> None:
        self.new_topic()
        self.put("1900000000000000001", "1900000000000000002")
        number = b"1900000000000000001"
        self.write(number.decode(), b'{"meta": {"no": %s}}' % number,
                   headers=[("no", number), ("id", b'"%s"' % number)])
        self.assertIn("--include-undelivered", self.expect("inconclusive", [], undelivered=2))
        self.assertIn("accept=debezium", self.refusal(*self.other_side, "--include-undelivered"))
        self.write("", b"\xff heartbeat")
        for options in [{"accept": "debezium"}, {"number": "{header.no}"}, {"number": "{key}"},
                        {"number": "{body.meta.no}"}]:
            self.read_with(**options)
            notes = self.expect("missing", ["1900000000000000002"], "--include-undelivered", arrived=1)
            self.assertIn("no event number in 1 record", notes)

    def test_debeziums_table_is_compared_with_its_topic_before_waybill_takes_over(self) -> None:
        self.new_topic(accept="debezium")
        shop, self.store = self.store, self.store + "?table=debezium&existing=skip"
        sql(shop, "CREATE TABLE outboxevent (id TEXT PRIMARY KEY, aggregatetype TEXT, aggregateid TEXT, type TEXT, "
                  "payload TEXT)")
        waybill("init", self.store)
        sql(shop, "INSERT INTO outboxevent VALUES ('a', 'order', '1', 'Paid', '{}'), ('b', 'order', '1', 'Paid', '{}')")
        sql(shop, "DELETE FROM outboxevent")
        self.write("1", headers=[("id", b"a")])
        self.expect("missing", ["b"], "--include-undelivered", arrived=1)
        self.expect("complete", [], "--include-undelivered", grace="1h", arrived=1, too_recent=1)

    def test_reconcile_reads_several_topics_and_creates_no_topic_or_consumer_group(self) -> None:
        self.put("E1", "E2")
        topics = []
        for number in ("E1", "E2"):
            self.new_topic()
            self.write(number)
            topics.append(self.topic)
        self.assertIn("no topic 'misspelt'", self.refusal("--against", self.kafka.url("misspelt")))
        self.assertIn("without a group", self.refusal("--against", self.kafka.url(self.topic, group="billing")))
        self.topic = ",".join(topics)
        self.read_with(number="{key}")
        self.expect("complete", [], "--include-undelivered", arrived=2)
        self.assertEqual({"misspelt", "__consumer_offsets"} & set(self.admin.list_topics()), set())

    def test_events_that_the_topics_retention_may_have_deleted_are_not_sent_again(self) -> None:
        self.new_topic(number="{key}")
        for number, age in [("deleted", 9), ("kept", 6)]:
            self.put(number, age=age)
            self.write(number, timestamp_ms=int(hours_ago(age).timestamp() * 1000))
        self.put("lost", age=3)
        drain(self.store)
        self.admin.delete_records({TopicPartition(self.topic, 0): 1})
        self.expect("missing", ["lost"], "--kept-for", "forever", arrived=1, too_old=1)
        self.expect("missing", ["lost"], "--send-again", arrived=1, too_old=1, sent_again=1)
        self.admin.delete_records({TopicPartition(self.topic, 0): 2})
        self.expect("inconclusive", [], too_old=2, undelivered=1)

    def test_only_committed_kafka_records_count_as_arrived(self) -> None:
        self.put("aborted", "behind")
        drain(self.store)
        producer = self.enterContext(self.kafka.client("KafkaProducer", transactional_id="poller",
                                                       transaction_timeout_ms=600_000))
        producer.init_transactions()
        for policy in ("delete", "compact"):
            self.new_topic({"cleanup.policy": policy}, number="{key}", librdkafka="isolation.level=read_uncommitted")
            producer.begin_transaction()
            self.write("aborted", producer=producer)
            self.write("behind")
            self.refusal("--against", self.kafka.url(self.topic, number="{key}", timeout="1s"), status=1)
            producer.abort_transaction()
            if policy == "delete":
                self.expect("missing", ["aborted"], arrived=1)
            else:  # The gap that the transaction has left could be compaction's.
                self.assertIn("compaction", self.expect("inconclusive", [], arrived=1, too_old=1))


if __name__ == "__main__":
    unittest.main()
