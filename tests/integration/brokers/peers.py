"""`topic` and `read` of tools/broker-server."""

import contextlib
import sys
from pathlib import Path

from tests.integration.brokers.amqp_peer import Amqp
from tests.integration.brokers.kafka_peer import Kafka
from tests.integration.brokers.mqtt_peer import Mqtt
from tests.integration.brokers.nats_peer import Nats
from tests.integration.brokers.redis_peer import Redis
from tests.integration.brokers.rocketmq_peer import Rocketmq

PEERS = {peer.kind: peer for peer in (Kafka, Amqp, Nats, Mqtt, Redis, Rocketmq)}


def main(verb, folder, topic):
    with contextlib.closing(PEERS[Path(folder, "kind").read_text()](folder)) as peer:
        if verb == "topic":
            peer.create(topic)
        else:
            sys.stdout.buffer.writelines((message.body or b"") + b"\n" for message in peer.read(topic))


if __name__ == "__main__":
    main(*sys.argv[1:])
