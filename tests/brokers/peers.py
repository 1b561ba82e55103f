"""Each broker as a client that shares no code with waybill sees it. Run by `tools/broker-server python`."""

import asyncio
import base64
import contextlib
import json
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import unquote, urlencode

BROKER_SERVER = Path(__file__).resolve().parents[2] / "tools/broker-server"
PATIENCE = 120  # seconds


@dataclass
class Message:
    headers: dict
    body: bytes
    content_type: str = None
    native: dict = field(default_factory=dict)  # what only this protocol has


def until(condition, step=lambda: time.sleep(0.05)):
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError("the broker's other client waited in vain")
        step()


class Peer:
    """A server in a folder. Each kind can create(topic), remove(topic), write(topic, messages), and read(topic) once.

    Clients are imported where they are used: a run needs one of them, and together they take a second to load.
    """

    kind = prefix = address = None
    login = ""
    crash_signal = signal.SIGKILL

    def __init__(self, folder):
        self.folder = Path(folder)

    def start(self):
        self.address = subprocess.check_output([BROKER_SERVER, "start", self.kind, self.folder], text=True).strip()

    def stop(self):
        subprocess.run([BROKER_SERVER, "stop", self.folder], check=True)

    def close(self):
        """Ends the client."""

    def number(self, name):
        return int((self.folder / name).read_text())

    @property
    def port(self):
        return self.number("port")

    def url(self, topic, login=None, host=None, **options):
        login = self.login if login is None else login
        query = "?" + urlencode(options, safe="{}/") if options else ""
        return f"{self.kind}://{login}{'@' if login else ''}{host or f'127.0.0.1:{self.port}'}/{topic}{query}"

    def source(self, topic, **options):
        """The URL for `waybill consume`."""
        return self.url(topic, **options)

    def secure(self, login="waybill:waybill"):
        """Options of url() and source()."""
        return {"login": login, "host": f"localhost:{self.number('tls_port')}", "tls": "yes",
                "ca_file": self.folder / "ca.pem"}

    def attribute(self, message, name):
        return message.headers[self.prefix + name]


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


def with_content_type(message):
    return {**message.headers, **({"content-type": message.content_type} if message.content_type else {})}


def from_headers(headers, body, **native):
    return Message(headers, body, headers.get("content-type"), native)


class Amqp(Peer):
    kind, prefix, login = "amqp", "cloudEvents_", "waybill:waybill"

    def url(self, topic, **options):
        return super().url("", exchange=topic, **options)

    def source(self, topic, **options):
        return super().url("", queue=topic, **options)

    @contextlib.contextmanager
    def channel(self):
        import pika
        with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.port)) as connection:
            yield connection.channel()

    def create(self, topic, capacity=None):
        with self.channel() as channel:
            channel.exchange_declare(topic, "topic", durable=True)
            limit = {"x-max-length": capacity, "x-overflow": "reject-publish"} if capacity else None
            channel.queue_declare(topic, durable=True, arguments=limit)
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

    def limit_memory(self, share):
        """What `rabbitmqctl set_vm_memory_high_watermark` does, without the seconds that it takes to start."""
        subprocess.run([self.folder / "server/usr/bin/erl_call", "-address", f"127.0.0.1:{self.port + 2}",
                        "-R", "-c", (self.folder / ".erlang.cookie").read_text(),
                        "-a", f"vm_memory_monitor set_vm_memory_high_watermark [{share}]"],
                       check=True, stdout=subprocess.DEVNULL)


class Nats(Peer):
    kind, prefix = "nats", "ce-"

    def attribute(self, message, name):
        return unquote(super().attribute(message, name))

    def secure(self, *login):
        self.demand_tls(True)
        return super().secure(*login)

    def demand_tls(self, wanted):
        """The server has one port, and libnats 3.4 speaks TLS only where it is demanded."""
        mark = self.folder / "tls_only"
        if mark.exists() != wanted:
            mark.touch() if wanted else mark.unlink()
            self.stop()
            self.start()

    def call(self, action):
        import nats

        async def connected():
            async with await nats.connect(f"nats://127.0.0.1:{self.port}", connect_timeout=PATIENCE) as connection:
                return await action(connection.jetstream(timeout=PATIENCE))
        return asyncio.run(connected())

    @staticmethod
    def stream(topic):
        return topic.translate(str.maketrans(".*>", "___"))

    def create(self, topic, capacity=None):
        self.call(lambda streams: streams.add_stream(name=self.stream(topic), subjects=[topic], max_msgs=capacity,
                                                     discard="new"))

    def remove(self, topic):
        self.call(lambda streams: streams.delete_stream(self.stream(topic)))

    def write(self, topic, messages):
        async def publish(streams):
            for message in messages:
                await streams.publish(topic, message.body, headers=with_content_type(message) or None)
        self.call(publish)

    def read(self, topic):
        from nats.js.api import ConsumerConfig

        async def take(streams):
            state = (await streams.stream_info(self.stream(topic))).state
            reader = await streams.pull_subscribe(topic, config=ConsumerConfig(max_ack_pending=-1, ack_wait=3600))
            taken = []
            while len(taken) < state.messages:
                taken += await reader.fetch(min(1000, state.messages - len(taken)), PATIENCE)
            if taken:
                await streams.purge_stream(self.stream(topic), seq=state.last_seq + 1)
            return [from_headers(each.headers or {}, each.data) for each in taken]
        return self.call(take)


class Mqtt(Peer):
    kind, prefix = "mqtt", ""
    # Mosquitto acknowledges from memory, and writes to disk when it is stopped.
    crash_signal = signal.SIGTERM

    def url(self, topic, **options):
        return super().url(topic, no_subscriber="wait", **options)

    def source(self, topic, **options):
        return super().url(topic, client_id=f"waybill-{topic}", **options)

    @staticmethod
    def properties(packet, **values):
        from paho.mqtt.properties import PacketTypes, Properties
        properties = Properties(getattr(PacketTypes, packet))
        for name, value in values.items():
            if value:
                setattr(properties, name, value)
        return properties

    @contextlib.contextmanager
    def session(self, name, keep=True):
        """The client, and a list of what comes: messages and answers to subscriptions."""
        from paho.mqtt import client as mqtt
        client, came = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, f"peer-{name}", protocol=mqtt.MQTTv5), []
        client.on_message = client.on_subscribe = lambda _client, _data, what, *_: came.append(what)
        client.connect("127.0.0.1", self.port, keepalive=3600, clean_start=not keep,
                       properties=self.properties("CONNECT", SessionExpiryInterval=86400 * keep))
        until(client.is_connected, client.loop)
        yield client, came
        client.disconnect()

    def create(self, topic):
        with self.session(topic) as (client, came):
            client.subscribe([(topic, 1), (self.end_mark(topic), 1)])
            until(lambda: came, client.loop)

    @staticmethod
    def end_mark(topic):
        return "end/" + topic.encode().hex()

    def remove(self, topic):
        with self.session(topic, keep=False):
            pass

    def write(self, topic, messages):
        with self.session("", keep=False) as (client, _):
            for message in messages:
                properties = self.properties("PUBLISH", ContentType=message.content_type,
                                             UserProperty=list(message.headers.items()))
                until(client.publish(topic, message.body, 1, properties=properties).is_published, client.loop)

    def read(self, topic):
        """MQTT can't say how many are waiting: a mark is put behind them."""
        self.write(self.end_mark(topic), [Message({}, b"")])
        with self.session(topic) as (client, came):
            while not came or came[-1].topic != self.end_mark(topic):
                before = len(came)
                until(lambda before=before: len(came) > before, client.loop)
        return [Message(dict(getattr(each.properties, "UserProperty", [])), each.payload,
                        getattr(each.properties, "ContentType", None), {"qos": each.qos}) for each in came[:-1]]


class Rocketmq(Peer):
    kind, prefix, login = "rocketmq", "CE_", "waybill:waybill"
    java = None

    def ask(self, verb, topic, **more):
        if not self.java:
            with (self.folder / "peer.log").open("w") as log:
                self.java = subprocess.Popen(
                    ["java", "@jvm", "-Duser.home=data", "-Drmq.logback.configurationFile=logback.xml", "Peer",
                     f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 3}"],
                    cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, encoding="utf-8")
        print(json.dumps({"verb": verb, "topic": topic, **more}), file=self.java.stdin, flush=True)
        if answer := self.java.stdout.readline():
            return json.loads(answer)
        self.close()
        raise RuntimeError((self.folder / "peer.log").read_text()[-3000:])

    def close(self):
        if self.java:
            self.java.communicate()
            self.java = None

    def create(self, topic):
        self.ask("create", topic)

    def remove(self, topic):
        self.ask("remove", topic)

    def write(self, topic, messages, key="key"):
        """Returns the queue."""
        for message in messages:
            content_type = {"CE_contenttype": message.content_type} if message.content_type else {}
            queue = self.ask("write", topic, key=key, headers=message.headers | content_type,
                             body=base64.b64encode(message.body).decode())
        return queue

    def read(self, topic):
        return [Message(headers, base64.b64decode(body), headers.get("CE_contenttype"), {"partition": queue})
                for headers, body, queue in self.ask("read", topic)]


PEERS = {peer.kind: peer for peer in (Kafka, Amqp, Nats, Mqtt, Rocketmq)}


def main(verb, folder, topic):
    with contextlib.closing(PEERS[Path(folder, "kind").read_text()](folder)) as peer:
        if verb == "topic":
            peer.create(topic)
        else:
            sys.stdout.buffer.writelines((message.body or b"") + b"\n" for message in peer.read(topic))


if __name__ == "__main__":
    main(*sys.argv[1:])
