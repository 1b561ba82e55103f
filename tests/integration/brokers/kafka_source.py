"""What only Kafka can do to a consumer. Beside Contract and SourceContract."""

import contextlib
import re

from tests.integration.brokers.contract import PATIENT
from tests.integration.brokers.peer import PATIENCE, Message, eventually
from tests.integration.brokers.stage import stop


class KafkaSource:
    def write_to(self, partition, numbers, topic=None):
        self.peer.write(topic or self.topic, [Message({}, str(number).encode()) for number in numbers],
                        partition=partition)

    def drain(self, topics=None, status=0, stage=None, **options):
        url = self.peer.source(topics or self.topic, **{**PATIENT, "group": self.topic, "accept": "any", **options})
        return (stage or self.stage).waybill("consume", url, "--drain", status=status).stderr

    def forget_group(self):
        """As when its offsets expire."""
        with self.peer.client("KafkaAdminClient") as admin:
            self.assertEqual([error.errno for _, error in admin.delete_consumer_groups([self.topic])], [0])

    def test_from_latest_applies_only_to_the_first_connection(self):
        from kafka.admin import NewPartitions
        late, latest = "late-" + self.topic, {"from": "latest"}
        topics = f"{self.topic},{late}"
        self.write_to(0, [100, 101])
        self.assertRegex(self.drain(topics, 1, **latest), f"topic '{late}': .*Unknown topic")
        self.forget_group()
        self.peer.create(late)
        with self.peer.client("KafkaAdminClient") as admin:
            admin.create_partitions({self.topic: NewPartitions(4)})
            eventually(lambda: len(admin.describe_topics([self.topic])[0]["partitions"]) == 4)
        for partition in 0, 1, 3:
            self.write_to(partition, [partition])
        self.write_to(0, [4], late)
        self.assertNotIn("lost", self.drain(topics, **latest))
        self.assertEqual(sorted(self.numbers()), [0, 1, 3, 4])

    def test_records_removed_by_retention_are_counted_once(self):
        from kafka import TopicPartition
        self.write_to(0, [0])
        self.write_to(2, [1])
        self.drain()
        self.write_to(0, range(10, 20))
        self.write_to(1, range(20, 23))
        with self.peer.client("KafkaAdminClient") as admin:  # of partition 2 only what was read
            admin.delete_records({TopicPartition(self.topic, at): first for at, first in enumerate([8, 3, 1])})
        self.assertEqual(sorted(re.findall(r"warning (\d+) messages lost: .*partition (\d)", self.drain())),
                         [("3", "1"), ("7", "0")])
        self.assertEqual(sorted(self.numbers()), [0, 1, 17, 18, 19])
        self.assertNotIn("lost", self.drain())

    @contextlib.contextmanager
    def open_transaction(self, records):
        with self.peer.client("KafkaProducer", transactional_id=self.topic, transaction_timeout_ms=900_000) as producer:
            producer.init_transactions()
            producer.begin_transaction()
            for sent in [producer.send(self.topic, b"-1", partition=0) for _ in range(records)]:
                sent.get(PATIENCE)
            yield
            producer.abort_transaction()

    def test_aborted_records_that_follow_deleted_records_are_not_reported_as_a_loss(self):
        from kafka import TopicPartition
        self.write_to(0, range(3))
        self.drain()
        with self.peer.client("KafkaAdminClient") as admin:
            admin.delete_records({TopicPartition(self.topic, 0): 3})
        with self.open_transaction(20):
            self.write_to(0, [3])
        eventually(lambda: self.assertNotIn("lost", self.drain()) or len(self.numbers()) == 4)

    def test_records_behind_an_open_transaction_count_as_lag(self):
        with self.open_transaction(1):
            self.write_to(0, range(30))
            self.stage.run("consume", self.peer.source(self.topic, group=self.topic, accept="any", **PATIENT))
            self.stage.wait(lambda: '"lag":31' in self.stage.waybill("who", "--json").stdout)
        self.wait_for_numbers(range(30))

    def test_messages_read_again_after_the_group_offset_is_rewound_are_dropped_as_duplicates(self):
        from kafka import OffsetAndMetadata, TopicPartition
        self.write_to(0, range(5))
        self.drain()
        with self.peer.client("KafkaConsumer", group_id=self.topic, enable_auto_commit=False) as operator:
            operator.commit({TopicPartition(self.topic, 0): OffsetAndMetadata(2, "", -1)})
        self.assertRegex(self.drain(), "consumed 0 events, dropped as seen before 3, kept as dead 0$")

    def test_a_forbidden_topic_is_logged_and_the_other_topics_are_still_consumed(self):
        from kafka.admin import ACL, ACLOperation, ACLPermissionType, ResourcePattern, ResourceType
        hidden, unreadable = "hidden-" + self.topic, "unreadable-" + self.topic
        self.peer.create(unreadable)
        self.write_to(0, [1])
        rights = [(ACLOperation.READ, ResourceType.GROUP, self.topic),
                  (ACLOperation.READ, ResourceType.TOPIC, self.topic),
                  (ACLOperation.DESCRIBE, ResourceType.TOPIC, unreadable)]
        with self.peer.client("KafkaAdminClient") as admin:
            admin.create_acls([ACL("User:stranger", "*", operation, ACLPermissionType.ALLOW, ResourcePattern(*what))
                               for operation, *what in rights])
        consumer = self.stage.run("consume", self.peer.source(
            f"{hidden},{self.topic},{unreadable}", group=self.topic, accept="any", **PATIENT,
            **self.peer.secure("stranger:stranger")))
        self.wait_for_log(f"'{hidden}': .*authorization.*'{unreadable}', partition 0: .*authorization")
        self.wait_for_numbers([1])
        self.assertEqual(stop(consumer), 0)
