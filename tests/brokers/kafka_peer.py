"""Kafka as kafka-python sees it."""

import contextlib

from peer import PATIENCE, Peer, from_headers, until, with_content_type


class Kafka(Peer):
    kind, prefix = "kafka", "ce_"

    def client(self, role, **options):
        import kafka
        return contextlib.closing(getattr(kafka, role)(bootstrap_servers=f"127.0.0.1:{self.port}",
                                                       api_version_auto_timeout_ms=PATIENCE * 1000, **options))

    def create(self, topic, settings=None):
        from kafka.admin import NewTopic
        with self.client("KafkaAdminClient") as admin:
            admin.create_topics([NewTopic(topic, 3, 1, topic_configs=settings)])
            until(lambda: topic in admin.list_topics())

    def remove(self, topic):
        with self.client("KafkaAdminClient") as admin:
            admin.delete_topics([topic])
            until(lambda: not list(self.folder.glob(f"data/{topic}-[0-9]")))

    def write(self, topic, messages, key="key"):
        """Returns the partition."""
        with self.client("KafkaProducer", retries=100, max_in_flight_requests_per_connection=1) as producer:
            sent = [producer.send(topic, message.body, key.encode(),
                                  [(name, value.encode()) for name, value in with_content_type(message).items()])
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
            until(lambda: all(consumer.position(each) >= ends[each] for each in partitions),
                  lambda: records.extend(record for some in consumer.poll(1000).values() for record in some))
        return [from_headers({name: value.decode() for name, value in record.headers}, record.value,
                             key=record.key, partition=record.partition) for record in records]
