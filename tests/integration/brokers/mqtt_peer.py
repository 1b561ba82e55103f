"""Mosquitto as Paho sees it."""

import contextlib
import signal

from tests.integration.brokers.peer import Message, Peer, eventually


class Mqtt(Peer):
    kind, prefix = "mqtt", ""
    has_positions = keeps_for_late_receivers = False
    # Mosquitto acknowledges from memory, and writes to disk when it is stopped.
    crash_signal = signal.SIGTERM

    def source(self, topic, **options):
        """With client_id=None, the URL has none."""
        options = {"client_id": f"waybill-{topic}", **options}
        return self.url(topic, **{name: value for name, value in options.items() if value is not None})

    def plain_source(self, topic):
        return self.url(topic)

    @staticmethod
    def properties(packet, **values):
        from paho.mqtt.properties import PacketTypes, Properties
        properties = Properties(getattr(PacketTypes, packet))
        for name, value in values.items():
            if value:
                setattr(properties, name, value)
        return properties

    @contextlib.contextmanager
    def session(self, name, keep=True, prefix="peer-"):
        """The client, and a list of what comes: messages and answers to subscriptions."""
        from paho.mqtt import client as mqtt
        client, came = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, prefix + name, protocol=mqtt.MQTTv5), []
        client.on_message = client.on_subscribe = lambda _client, _data, what, *_: came.append(what)
        client.connect("127.0.0.1", self.port, keepalive=3600, clean_start=not keep,
                       properties=self.properties("CONNECT", SessionExpiryInterval=86400 * keep))
        eventually(client.is_connected, step=client.loop)
        yield client, came
        client.disconnect()

    def create(self, topic):
        with self.session(topic) as (client, came):
            client.subscribe([(topic, 1), (self.end_mark(topic), 1)])
            eventually(lambda: came, step=client.loop)

    @staticmethod
    def end_mark(topic):
        return "end/" + topic.encode().hex()

    def remove(self, topic):
        with self.session(topic, keep=False):
            pass

    def write(self, topic, messages, retain=False):
        with self.session("", keep=False) as (client, _):
            for message in messages:
                properties = self.properties("PUBLISH", ContentType=message.content_type,
                                             UserProperty=list(message.headers.items()))
                eventually(client.publish(topic, message.body, 1, retain, properties).is_published, step=client.loop)

    def read(self, topic):
        """MQTT can't say how many are waiting: a mark is put behind them."""
        self.write(self.end_mark(topic), [Message({}, b"")])
        with self.session(topic) as (client, came):
            while not came or came[-1].topic != self.end_mark(topic):
                before = len(came)
                eventually(lambda before=before: len(came) > before, step=client.loop)
        return [Message(dict(getattr(each.properties, "UserProperty", [])), each.payload,
                        getattr(each.properties, "ContentType", None), {"qos": each.qos, "topic": each.topic})
                for each in came[:-1]]
