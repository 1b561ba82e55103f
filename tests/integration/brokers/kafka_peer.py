"""Kafka as kafka-python sees it."""

import contextlib
import os
import re
import shutil
from unittest import mock

from tests.integration.brokers.peer import PATIENCE, Peer, eventually, from_headers, with_content_type


class Kafka(Peer):
    kind, prefix = "kafka", "ce_"
    has_groups = True
    settings = ()  # NAME=VALUE, instead of those of server.properties

    def client(self, role, **options):
        import kafka
        return contextlib.closing(getattr(kafka, role)(bootstrap_servers=f"127.0.0.1:{self.port}",
                                                       api_version_auto_timeout_ms=PATIENCE * 1000, **options))

    def start(self):
        with mock.patch.dict(os.environ, WAYBILL_KAFKA_SETTINGS=" ".join(self.settings)):
            super().start()

    def second_broker(self, folder):
        """Broker 2 of this cluster, not started yet."""
        other = Kafka(folder)
        other.settings = self.settings
        (other.folder / "data").mkdir(parents=True)
        for file in [self.folder / "kind", *self.folder.glob("*.pem")]:
            shutil.copy(file, other.folder)
        (other.folder / "port").write_text(str(self.port + 3))
        (other.folder / "run.sh").write_text(re.sub("--add-scram.*", "", (self.folder / "run.sh").read_text()))
        shared = re.sub(r"(?m)^(process.roles|node.id|(advertised.)?listeners)=.*\n", "",
                        (self.folder / "server.properties").read_text())
        (other.folder / "server.properties").write_text(
            f"{shared}process.roles=broker\nnode.id=2\nlisteners=PLAINTEXT://127.0.0.1:{other.port}\n")
        return other

    def brokers(self):
        with self.client("KafkaAdminClient") as admin:
            return len(admin.describe_cluster()["brokers"])

    def create(self, topic, settings=None, brokers=(1,)):
        from kafka.admin import NewTopic
        with self.client("KafkaAdminClient") as admin:
            admin.create_topics([NewTopic(topic, -1, -1, dict.fromkeys(range(3), list(brokers)), settings)])
            eventually(lambda: topic in admin.list_topics())

    def remove(self, topic):
        with self.client("KafkaAdminClient") as admin:
            admin.delete_topics([topic])
            eventually(lambda: not list(self.folder.glob(f"data/{topic}-[0-9]")))

    def write(self, topic, messages, key="key", partition=None):
        """Returns the partition."""
        with self.client("KafkaProducer", retries=100, max_in_flight_requests_per_connection=1) as producer:
            sent = [producer.send(topic, message.body, key.encode(),
                                  [(name, value.encode()) for name, value in with_content_type(message).items()],
                                  partition)
                    for message in messages]
            return [each.get(PATIENCE) for each in sent][-1].partition

    def read(self, topic):
        from kafka import TopicPartition
        records = []
        with self.client("KafkaConsumer", check_crcs=False, fetch_max_wait_ms=20) as consumer:
            partitions = [TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)]
            consumer.assign(partitions)
            for partition, offset in consumer.beginning_offsets(partitions).items():
                consumer.seek(partition, offset)
            ends = consumer.end_offsets(partitions)
            eventually(lambda: all(consumer.position(each) >= ends[each] for each in partitions),
                       step=lambda: records.extend(one for some in consumer.poll(1000).values() for one in some))
        return [from_headers({name: value.decode() for name, value in record.headers}, record.value,
                             key=record.key, partition=record.partition) for record in records]
