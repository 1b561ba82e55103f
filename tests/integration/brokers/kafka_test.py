"""tools/broker-server python kafka_test.py [Kafka.test_...]: the contracts, and what only Kafka has."""

import contextlib
import ctypes
import os
import shutil
import sqlite3
import tempfile
import unittest
from pathlib import Path

from tests.integration.brokers import kafka_peer
from tests.integration.brokers.contract import PATIENT, Contract, Grouped, Partitioned
from tests.integration.brokers.kafka_login import KafkaLogin
from tests.integration.brokers.kafka_pipeline import KafkaPipeline
from tests.integration.brokers.kafka_source import KafkaSource
from tests.integration.brokers.peer import eventually
from tests.integration.brokers.source_contract import SourceContract
from tests.integration.brokers.stage import SUCCEEDED, Stage, event, stop
from tests.support.testkit import run

# A payload column, and the values that Debezium 3.7.1 sent for it with the StringConverter and the JsonConverter.
DEBEZIUM_VALUES = [('{"b": 1,  "a":2}', b'{"b": 1,  "a":2}', rb'"{\"b\": 1,  \"a\":2}"'),
                   ("<a>no json</a>", b"<a>no json</a>", b'"<a>no json</a>"'), ("", b"", b'""'), (None, None, b"null")]


class Kafka(Contract, Grouped, Partitioned, SourceContract, KafkaSource, KafkaLogin, KafkaPipeline, unittest.TestCase):
    peer_class = kafka_peer.Kafka
    says_missing, says_wrong_password, says_forbidden = "Unknown topic", "Invalid username or password", "authorization"
    says_source_missing, only_new = says_missing, {"from": "latest"}

    def check_native(self, message):
        self.assertEqual(message.native["key"], b"1")

    def test_scram_works_or_names_the_library_that_it_needs(self):
        options = {"sasl": "scram-sha-512", **self.peer.secure()}
        if ctypes.CDLL("librdkafka.so.1").rd_kafka_version() < 0x02060100:
            self.is_refused("older than 2.6.1", **options)
        else:
            self.put(range(3))
            self.finish(self.relay(**options))

    def test_gzip_compression_shrinks_the_stored_records(self):
        self.put([1], event_payload="x" * 100_000)
        self.finish(self.relay(compression="gzip"))
        self.assertLess(sum(log.stat().st_size for log in self.peer.folder.glob(f"data/{self.topic}-*/*.log")), 5000)
        self.audit()

    def test_throttling_by_a_quota_is_not_an_outage_and_repeats_nothing(self):
        run("java", "@jvm", "kafka.admin.ConfigCommand", "--bootstrap-server", f"127.0.0.1:{self.peer.port}", "--alter",
            "--client", "limited", "--add-config", "producer_byte_rate=100000", cwd=self.peer.folder)
        self.put(range(200), aggregates=200, event_payload="x" * 10_000)
        self.finish(self.relay(timeout="3s", librdkafka="client.id=limited"))
        self.assertNotIn("unavailable", self.stage.log())
        self.audit()

    def test_a_null_payload_becomes_a_tombstone_only_on_request(self):
        for number, wanted in enumerate(["no", "yes"]):
            self.stage.waybill("put", "--format", "cloudevents", stdin=(
                f'{{"specversion":"1.0","id":"{number}","source":"s","type":"T","topic":"{self.topic}","data":null}}'))
            self.finish(self.relay(tombstones=wanted, key="{event_type}"))
        self.assertEqual([(each.native["key"], each.body) for each in self.peer.read(self.topic)],
                         [(b"T", b"null"), (b"T", None)])

    def relay_from_debeziums_table(self, mode, key="1"):
        """The rows are deleted in their own transaction. Returns key, headers, value and partition of each record."""
        store, topic = "sqlite:shop.db?table=debezium", f"outbox.event.{self.topic}"
        self.peer.create(topic)
        with contextlib.closing(sqlite3.connect(self.stage.folder / "shop.db")) as shop:
            shop.execute("CREATE TABLE outboxevent (id TEXT PRIMARY KEY, aggregatetype, aggregateid, type, payload)")
            self.stage.waybill("init", store=store)
            with shop:
                for place, (payload, *_) in enumerate(DEBEZIUM_VALUES):
                    shop.execute("INSERT INTO outboxevent VALUES (?, ?, ?, 'T', ?)",
                                 [f"N{9 - place}", self.topic, key, payload])
                    shop.execute("DELETE FROM outboxevent")
        self.stage.waybill("relay", "--drain", "--to",
                           self.peer.url("{topic}", mode=mode, timeout="60s"), store=store)
        return [(each.native["key"], each.headers, each.body, each.native["partition"])
                for each in self.peer.read(topic)]

    def test_records_are_those_of_debeziums_outbox_router(self):
        self.assertEqual(self.relay_from_debeziums_table("debezium"),
                         [(b"1", {"id": f"N{9 - place}"}, row[1], 0) for place, row in enumerate(DEBEZIUM_VALUES)])

    def test_records_are_those_of_debezium_with_the_json_converter(self):
        self.assertEqual(self.relay_from_debeziums_table("debezium-json"),
                         [(b'"1"', {"id": f"N{9 - place}"}, row[2], 1) for place, row in enumerate(DEBEZIUM_VALUES)])

    def test_the_json_converter_leaves_a_numeric_key_without_quotes(self):
        self.assertEqual([record[:2] for record in self.relay_from_debeziums_table("debezium-json", key=7)],
                         [(b"7", {"id": f"N{9 - place}"}) for place in range(len(DEBEZIUM_VALUES))])

    def test_debeziums_mode_keeps_its_id_and_a_payload_that_is_json_within_a_string(self):
        self.stage.put([{"event_no": "E1", "aggregate_type": "A", "aggregate_id": "1", "event_type": "T",
                         "topic": self.topic, "event_payload": ["x"], "event_headers": {"id": "no", "tenant": "eu"}}])
        with contextlib.closing(sqlite3.connect(self.stage.folder / "events.db")) as store, store:
            store.execute("UPDATE biz_outbox_event SET event_payload = json_quote('' || event_payload)")
        self.finish(self.relay(mode="debezium", key='"{aggregate_id}"'))
        self.assertEqual([(each.native["key"], each.headers, each.body) for each in self.peer.read(self.topic)],
                         [(b'"1"', {"id": "E1", "tenant": "eu", "waybillheaders": '{"id": "no", "tenant": "eu"}'},
                           rb'"[\"x\"]"')])

    def test_a_batch_above_the_topics_size_limit_makes_no_event_dead(self):
        self.topic = "narrow"
        self.peer.create(self.topic, {"max.message.bytes": "2000"})
        self.put(range(40), aggregates=20)
        self.finish(self.relay())
        self.audit()


class KafkaAsItComes(unittest.TestCase):
    """With Kafka's own defaults: it creates topics on demand, and keeps no offsets until it has three brokers."""

    @classmethod
    def setUpClass(cls):
        if shared := os.environ.get("WAYBILL_TEST_SERVERS"):
            os.makedirs(shared, exist_ok=True)
        cls.folder = Path(tempfile.mkdtemp(prefix="waybill-broker.", dir=shared))
        cls.addClassCleanup(shutil.rmtree, cls.folder)
        cls.peer = kafka_peer.Kafka(cls.folder / "broker")
        cls.addClassCleanup(cls.peer.stop)
        cls.peer.settings = ["auto.create.topics.enable=true", "offsets.topic.replication.factor=3"]
        cls.peer.start()

    def setUp(self):
        self.stage = self.enterContext(contextlib.closing(Stage()))

    def test_a_topic_that_is_created_on_demand_works_at_the_first_drain(self):
        self.stage.put(event(number, number, topic=f"new-{number % 3}") for number in range(9))
        self.stage.waybill("relay", "--drain", "--to", self.peer.url("{topic}", **PATIENT))
        self.assertEqual(self.stage.count("publish_status = ?", SUCCEEDED), 9)

    def test_a_consumer_group_without_a_coordinator_is_reported_in_the_log(self):
        self.peer.create("orders")
        consumer = self.stage.run("consume", self.peer.source("orders", timeout="1s", connect_timeout="20s"))
        self.stage.wait(lambda: "group 'waybill-" in self.stage.log() and "coordinator" in self.stage.log())
        self.assertEqual(stop(consumer), 0)

    def test_topics_without_a_leader_or_enough_replicas_do_not_block_other_topics(self):
        """They are refused long before the timeout, which is longer than the test waits."""
        second = self.peer.second_broker(self.folder / "second")
        self.addCleanup(second.stop)
        second.start()
        eventually(lambda: self.peer.brokers() == 2)
        self.peer.create("leaderless", brokers=[2])
        self.peer.create("short", {"min.insync.replicas": "2"}, brokers=[1, 2])
        self.peer.create("enough", brokers=[1, 2])
        second.stop()
        eventually(lambda: self.peer.brokers() == 1)
        self.stage.put(event(number, number, topic=["leaderless", "short", "enough"][number % 3])
                       for number in range(30))
        said = self.stage.waybill("relay", "--drain", "--lease", "20m", "--to",
                                  self.peer.url("{topic}", timeout="5m", connect_timeout="20s"), status=1).stderr
        self.assertRegex(said, r"topic=leaderless: .*partition \d has no leader")
        self.assertRegex(said, r"topic=short: .*too few replicas in sync: 1, and min.insync.replicas is 2")
        self.assertEqual(self.stage.rows("topic", "publish_status = ?", SUCCEEDED), [("enough",)] * 10)
        self.assertEqual(self.stage.count("retry_count > 0"), 0)


if __name__ == "__main__":
    unittest.main()
