"""Redis as redis-py sees it."""

from typing import Any

from tests.integration.brokers.peer import PATIENCE, Message, Peer, from_headers


class Redis(Peer):
    kind, prefix = "redis", "ce_"
    is_source = False

    def client(self, db: int = 0) -> Any:
        import redis

        return redis.Redis("127.0.0.1", self.port, db, username="waybill", password="waybill", socket_timeout=PATIENCE)

    def call(self, *words: str | int) -> Any:
        with self.client() as client:
            return client.execute_command(*words)

    def create(self, topic: str) -> None:
        """A stream comes into being with its first entry."""

    def read(self, topic: str, db: int = 0) -> list[Message]:
        with self.client(db) as client:
            entries, _ = client.pipeline().xrange(topic).delete(topic).execute()
        return [from_headers({name.decode(): value.decode() for name, value in fields.items() if name != b"data"},
                             fields[b"data"]) for _, fields in entries]
