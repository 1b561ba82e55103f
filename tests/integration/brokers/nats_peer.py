"""NATS as nats-py sees it."""

import asyncio
from urllib.parse import unquote

from tests.integration.brokers.peer import PATIENCE, Peer, from_headers, with_content_type


class Nats(Peer):
    kind, prefix = "nats", "ce-"
    has_groups = True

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

    def create(self, topic, capacity=None, **config):
        config = {"subjects": [topic], "max_msgs": capacity, "discard": "new", **config}
        self.call(lambda streams: streams.add_stream(name=self.stream(topic), **config))

    def add_group(self, topic, **config):
        self.call(lambda streams: streams.add_consumer(self.stream(topic), durable_name="waybill", **config))

    def group(self, topic):
        return self.call(lambda streams: streams.consumer_info(self.stream(topic), "waybill"))

    def take_and_leave(self, topic, count):
        """As a reader of the group that dies before it acknowledges."""
        async def take(streams):
            reader = await streams.pull_subscribe_bind("waybill", self.stream(topic))
            await reader.fetch(count, PATIENCE)
        self.call(take)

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
