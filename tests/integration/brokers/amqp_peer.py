"""RabbitMQ as pika sees it."""

import contextlib
import subprocess

from tests.integration.brokers.peer import PATIENCE, Message, Peer


class Amqp(Peer):
    kind, prefix, login = "amqp", "cloudEvents_", "waybill:waybill"
    has_positions = False  # only in streams

    def url(self, topic, **options):
        return super().url("", exchange=topic, **options)

    def source(self, topic, **options):
        return super().url("", queue=topic, **options)

    @contextlib.contextmanager
    def channel(self):
        import pika
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port)) as connection:
            yield connection.channel()

    def create(self, topic, capacity=None, **arguments):
        """An argument `max_age` is declared as `x-max-age`."""
        with self.channel() as channel:
            channel.exchange_declare(topic, "topic", durable=True)
            if capacity:
                arguments.update(max_length=capacity, overflow="reject-publish")
            channel.queue_declare(topic, durable=True,
                                  arguments={"x-" + name.replace("_", "-"): value for name, value in arguments.items()})
            channel.queue_bind(topic, topic, "#")

    def remove(self, topic):
        with self.channel() as channel:
            channel.exchange_delete(topic)
            channel.queue_delete(topic)

    def write(self, topic, messages):
        import pika
        with self.channel() as channel:
            channel.tx_select()
            for message in messages:
                properties = pika.BasicProperties(message.content_type, headers=message.headers, delivery_mode=2)
                channel.basic_publish(topic, "key", message.body, properties)
            channel.tx_commit()

    def read(self, topic):
        messages = []
        with self.channel() as channel:
            count = channel.queue_declare(topic, passive=True).method.message_count
            deliveries = channel.consume(topic, inactivity_timeout=PATIENCE)
            for _ in range(count):
                delivery, properties, body = next(deliveries)
                native = {"routing_key": delivery.routing_key, **vars(properties)}
                messages.append(Message(properties.headers or {}, body, properties.content_type, native))
            if count:
                channel.basic_ack(delivery.delivery_tag, multiple=True)
        return messages

    def first_offset(self, stream):
        with self.channel() as channel:
            channel.basic_qos(prefetch_count=1)
            _, properties, _ = next(channel.consume(stream, arguments={"x-stream-offset": "first"}))
            return properties.headers["x-stream-offset"]

    def limit_memory(self, share):
        """What `rabbitmqctl set_vm_memory_high_watermark` does, without the seconds that it takes to start."""
        subprocess.run([self.folder / "server/usr/bin/erl_call", "-address", f"127.0.0.1:{self.port + 2}",
                        "-R", "-c", (self.folder / ".erlang.cookie").read_text(),
                        "-a", f"vm_memory_monitor set_vm_memory_high_watermark [{share}]"],
                       check=True, stdout=subprocess.DEVNULL)
