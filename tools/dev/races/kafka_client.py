"""kafka_client.py ADDRESS create|delete|warm TOPIC PARTITIONS: run by `tools/broker-server python`, for its client."""

import sys

import kafka  # type: ignore[import-untyped]

SETTINGS = {
    "message.timestamp.type": "LogAppendTime",
    "segment.bytes": str(2**31 - 1),  # one file for a partition
    "file.delete.delay.ms": "0",
}


def warm(address: str, topic: str) -> None:
    """The broker's JVM gets to compile both kinds of work: many small requests, and large batches."""
    producer = kafka.KafkaProducer(bootstrap_servers=address, acks="all", enable_idempotence=True, batch_size=1 << 18)
    for number in range(30_000):
        sent = producer.send(topic, key=b"%d" % number, value=bytes(256), headers=[("id", bytes(36))])
        if number < 3000:
            sent.get()
    producer.close()


def main() -> None:
    address, verb, topic, partitions = sys.argv[1:]
    if verb == "warm":
        warm(address, topic)
        return
    admin = kafka.KafkaAdminClient(bootstrap_servers=address)
    if verb == "create":
        admin.create_topics([kafka.admin.NewTopic(topic, int(partitions), 1, topic_configs=SETTINGS)])
    else:
        admin.delete_topics([topic])
    admin.close()


if __name__ == "__main__":
    main()
