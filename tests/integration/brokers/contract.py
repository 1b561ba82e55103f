"""What holds for every broker, through the command and against a real server."""

import base64
import json
import os
import random
import re
import shutil
import signal
import socket
import tempfile
from pathlib import Path
from unittest import mock

from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED, Receiver, Stage, event, stop
from tests.integration.brokers.stream import faults_of_stream, reader_of, wait_for_first_try, writer_of
from tests.support.testkit.certificates import new_certificate

# Where a test is not about them, no time limit shall run out on a busy machine.
PATIENT = {"timeout": "20s", "connect_timeout": "20s"}


class Contract:
    """Beside unittest.TestCase. Each test has a store and a topic of its own; all share one server."""

    peer_class = None
    says_missing = says_wrong_password = says_forbidden = None  # patterns
    uncertified_name = "127.1"  # This names the loopback address, but is not in the server's certificate.
    logs_in = True  # Otherwise it signs each request.
    repeats = True  # after a connection was lost

    @classmethod
    def setUpClass(cls):
        if shared := os.environ.get("WAYBILL_TEST_SERVERS"):  # whose owner stops what a killed test leaves running
            os.makedirs(shared, exist_ok=True)
        folder = tempfile.mkdtemp(prefix="waybill-broker.", dir=shared)
        cls.addClassCleanup(shutil.rmtree, folder)
        cls.peer = cls.peer_class(Path(folder, "broker"))
        cls.addClassCleanup(cls.peer.stop)
        cls.addClassCleanup(cls.peer.close)
        cls.peer.start()

    def setUp(self):
        self.stage = self.new_stage()
        self.topic = self._testMethodName[5:60].replace("_", "-")
        self.peer.create(self.topic)

    def new_stage(self):
        stage = Stage()
        self.addCleanup(stage.close)
        return stage

    def put(self, numbers, aggregates=5, **more):
        self.stage.put(event(number, number % aggregates, **{"topic": self.topic, **more}) for number in numbers)

    def relay(self, *words, **options):
        return self.stage.deliver(self.peer.url("{topic}", **{**PATIENT, **options}), *words)

    def finish(self, relay, but=0):
        self.stage.wait_for_delivery(but)
        self.assertEqual(stop(relay), 0, self.stage.log())

    def audit(self, before=(), may_repeat=False):
        messages = [*before, *self.peer.read(self.topic)]
        faults, repetitions = self.stage.books(self.peer, messages)
        self.assertEqual(faults, [], self.stage.log())
        if not (may_repeat and self.repeats):
            self.assertEqual(repetitions, 0, self.stage.log())
        return messages

    def says(self, pattern):
        """In the log and in stats, and no event has paid for it."""
        self.stage.wait(lambda: re.search(pattern, self.stage.log()))
        self.stage.wait(lambda: re.search(pattern, json.dumps(self.stage.stats()["routes"])))
        self.assertEqual(self.stage.count("retry_count > 0 OR publish_status = ?", FAILED), 0)

    def is_refused(self, pattern, **options):
        self.put(range(3))
        relay = self.relay(**options)
        self.says(pattern)
        self.finish(relay, but=3)

    def consume(self, stage, *words, status=0, **options):
        return stage.waybill("consume", self.peer.source(self.topic, **{**PATIENT, **options}), "--drain", *words,
                             status=status)

    def subscribe(self):
        """For brokers that keep nothing for a consumer that they have not met."""

    def cloudevent(self, number, data=None):
        attributes = {"specversion": "1.0", "id": f"C{number}", "source": "till", "type": "SOLD"}
        return Message({self.peer.prefix + name: value for name, value in attributes.items()},
                       json.dumps(data or {"number": number}).encode(), "application/json")

    def test_events_arrive_unchanged_and_in_order(self):
        self.put(range(300), aggregates=20)
        payloads = ['{"b": 1.10,  "a":18446744073709551616}', '"\\u0000 订单 😀"', "[]", f'"{"x" * 700_000}"']
        self.stage.waybill("put", stdin="".join(
            json.dumps(event(f"订 %{at}", topic=self.topic, event_payload="@")).replace('"@"', payload) + "\n"
            for at, payload in enumerate(payloads)))
        self.finish(self.relay("--workers", "2"))
        self.assertEqual(len(self.audit()), 304)

    def test_plain_url_brings_a_steady_stream_to_a_receiver_that_joins_in_the_middle(self):
        late = "late-" + self.topic
        self.stage.run("relay", "--to", self.peer.plain_url(late))

        def join():
            wait_for_first_try(self.stage)
            self.peer.create(late)
            return reader_of(self.peer, late)

        self.assertEqual(faults_of_stream(writer_of(self.stage), join, self.stage.log), [])

    def test_binary_mode_sends_cloudevent_attributes_as_headers(self):
        self.put([1], routing_key="eu", event_headers={"X-Request-Id": "r 7"})
        self.finish(self.relay())
        (message,) = self.audit()
        attributes = {"specversion": "1.0", "id": "E1", "source": "shop", "type": "ORDER_PAID", "subject": "ORDER/1"}
        self.assertEqual({name: self.peer.attribute(message, name) for name in attributes}, attributes)
        self.assertEqual((message.content_type, message.headers["X-Request-Id"]), ("application/json", "r 7"))
        self.check_native(message)

    def test_structured_mode_sends_the_whole_cloudevent_as_the_body(self):
        self.put([1])
        self.finish(self.relay(mode="structured"))
        (message,) = self.peer.read(self.topic)
        self.assertEqual(message.content_type, "application/cloudevents+json")
        self.assertEqual([json.loads(message.body)[name] for name in ("id", "data")], ["E1", event(1)["event_payload"]])

    def test_minimal_mode_sends_the_payload_with_the_event_number_and_the_stores_origin_as_id(self):
        self.stage.waybill("init", "--origin", "till-7")
        self.put([1], event_headers={"tenant": "acme"})
        self.finish(self.relay(mode="minimal"))
        (message,) = self.peer.read(self.topic)
        self.assertEqual((message.headers["id"], json.loads(message.body)), ("E1~till-7", event(1)["event_payload"]))
        self.assertNotIn("tenant", message.headers)

    def test_both_debezium_modes_send_the_payload_with_the_event_number_in_the_id_header(self):
        for number, (mode, unquote) in enumerate([("debezium", bytes), ("debezium-json", json.loads)]):
            with self.subTest(mode):
                self.put([number])
                self.finish(self.relay(mode=mode))
                # Kafka and RocketMQ keep what was read before, and their partitions come in any order.
                (message,) = (one for one in self.peer.read(self.topic) if one.headers["id"] == f"E{number}")
                self.assertEqual(json.loads(unquote(message.body)), event(number)["event_payload"])

    def test_bytes_go_from_store_to_store_to_a_webhook_unchanged(self):
        self.subscribe()
        chance = random.Random(1)
        bodies = [b"\x1f\x8b\x00", b"\xef\xbb\xbf{}", b"null", bytes(700_000),
                  *(chance.randbytes(chance.randrange(1, 3000)) for _ in range(996))]
        sent = [(f"application/x-test; n={at}", body) for at, body in enumerate(bodies)]
        self.stage.put(event(at, at % 50, topic=self.topic, event_payload={
            "waybill:datacontenttype": kind, "data_base64": base64.b64encode(body).decode()})
            for at, (kind, body) in enumerate(sent))
        self.finish(self.relay())
        copy, webhook = self.new_stage(), self.enterContext(Receiver())
        self.consume(copy)
        copy.waybill("relay", "--drain", "--to", f"{webhook.url}/?timeout=20s")
        self.assertTrue(sorted((one.headers["Content-Type"], one.body) for one in webhook.requests) == sorted(sent))

    def test_an_oversized_event_becomes_dead_and_the_other_events_are_delivered(self):
        self.put(range(10), aggregates=30)
        self.put([10], aggregates=30, event_payload="x" * (2**20 - 2))
        self.put(range(11, 30), aggregates=30)
        relay = self.relay()
        self.stage.wait(lambda: self.stage.count("publish_status = ?", FAILED))
        self.finish(relay, but=1)
        ((number, due, reason),) = self.stage.rows("event_no, next_retry_time, fail_reason",
                                                   "publish_status = ?", FAILED)
        self.assertEqual((number, due), ("E10", None))
        self.assertIn("large", reason)
        self.audit(may_repeat=True)

    def test_a_missing_topic_does_not_block_events_for_other_topics(self):
        late = "late-" + self.topic
        self.put(range(3), aggregates=30, topic=late)
        self.put(range(3, 30), aggregates=30)
        relay = self.relay()
        self.says(self.says_missing)
        self.stage.wait_for_delivery(but=3)
        self.peer.create(late)
        self.finish(relay)
        self.audit(self.peer.read(late), may_repeat=True)

    def test_a_removed_topic_is_waited_for(self):
        self.put(range(10))
        relay = self.relay()
        self.stage.wait_for_delivery()
        before = self.peer.read(self.topic)
        self.peer.remove(self.topic)
        self.put(range(10, 30))
        self.says(self.says_missing)
        self.peer.create(self.topic)
        self.finish(relay)
        self.audit(before)

    def test_relay_and_consumer_reconnect_after_a_broker_crash_and_miss_no_event(self):
        copy, other = self.new_stage(), "other-" + self.topic
        self.peer.create(other)
        consumer = copy.run("consume", self.peer.source(other))
        copy.wait(lambda: "consuming" in copy.log())
        self.peer.write(other, [self.cloudevent(0)])
        copy.wait(copy.count)
        self.put(range(500))
        relay = self.relay("--batch", "20", timeout="2s", connect_timeout="2s")
        self.stage.crash_after("E20", self.peer)
        try:
            self.put(range(500, 510))
            self.says(f" at 127.0.0.1:{self.peer.port}: ")
            copy.wait(lambda: "trying again" in copy.log())
        finally:
            self.peer.start()
        self.finish(relay)
        self.audit(may_repeat=True)
        self.peer.write(other, [self.cloudevent(1)])
        copy.wait(lambda: copy.count() == 2)
        self.assertEqual(stop(consumer), 0)

    def test_a_frozen_broker_is_waited_for(self):
        self.put([0])
        relay = self.relay(timeout="1s")
        self.stage.wait_for_delivery()
        os.kill(self.peer.number("pid"), signal.SIGSTOP)
        try:
            self.put(range(1, 30))
            self.says("no confirmation")
        finally:
            os.kill(self.peer.number("pid"), signal.SIGCONT)
        self.finish(relay)
        self.audit(may_repeat=True)

    def closed_port(self):
        unheard = self.enterContext(socket.socket())
        unheard.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{unheard.getsockname()[1]}"

    def test_a_closed_port_is_reported_with_its_host(self):
        host = self.closed_port()
        self.is_refused(f"{host}: .*[cC]onnect", host=host, connect_timeout="1s")

    def test_events_are_delivered_when_the_first_of_two_hosts_is_down(self):
        self.put(range(3))
        self.finish(self.relay(host=f"{self.closed_port()},127.0.0.1:{self.peer.port}"))
        self.audit()

    def test_a_wrong_password_is_reported_without_being_logged_and_uses_up_no_attempt(self):
        self.is_refused(self.says_wrong_password, **self.peer.secure("waybill:hunter2"))
        self.assertNotIn("hunter2", self.stage.log())

    def test_a_user_without_permission_is_refused(self):
        self.is_refused(self.says_forbidden, **self.peer.secure("stranger:stranger"))

    def test_a_server_signed_by_an_unknown_authority_is_refused(self):
        self.is_refused("certificate|SSL|TLS", **{**self.peer.secure(), "ca_file": ""})

    def test_ca_file_replaces_the_authorities_of_the_system(self) -> None:
        other, _ = new_certificate(self.stage.folder, "other")
        self.enterContext(mock.patch.dict(os.environ, SSL_CERT_FILE=str(self.peer.folder / "ca.pem")))
        self.is_refused("certificate|SSL|TLS", **{**self.peer.secure(), "ca_file": other})

    def test_certificate_of_another_host_is_refused(self) -> None:
        host = f"{self.uncertified_name}:{self.peer.number('tls_port')}"
        self.is_refused("certificate|SSL|TLS|host name verification", **{**self.peer.secure(), "host": host})

    def test_a_password_file_is_read_again(self) -> None:
        self.put(range(3))
        (self.stage.folder / "secret").write_text("outdated\n")
        relay = self.relay(password_file="secret", **self.peer.secure("waybill"))
        self.says(self.says_wrong_password)
        (self.stage.folder / "secret").write_text("waybill\n")
        self.finish(relay)

    def test_a_password_command_is_run_again(self) -> None:
        script = self.stage.folder / "password.sh"
        script.write_text("#!/bin/sh\ncat secret\n")
        script.chmod(0o700)
        options = {"password_command": script, **self.peer.secure("waybill")}
        if not self.logs_in:
            self.assertIn("use password_file", self.consume(self.stage, status=2, **options).stderr)
            return
        self.put(range(3))
        relay = self.relay(**options)
        self.says("password_command ended with status 1")
        (self.stage.folder / "secret").write_text("waybill\n")
        self.finish(relay)

    def test_events_relayed_and_then_consumed_over_tls_are_unchanged(self):
        self.subscribe()
        self.put(range(20), routing_key="eu", event_headers={"tenantId": "é"})
        self.put([20], event_payload="x" * 900_000)
        (self.stage.folder / "secret").write_text("waybill\n")
        self.finish(self.relay(password_file="secret", **self.peer.secure("waybill")))
        copy = self.new_stage()
        self.consume(copy, **self.peer.secure())
        columns = "aggregate_id, event_no, event_type, topic, routing_key, event_payload, event_headers ->> 'tenantId'"
        self.assertEqual(*(sorted(each.rows(columns), key=lambda row: row[0]) for each in (copy, self.stage)))

    def test_consume_drops_duplicates_and_stores_an_unreadable_message_as_a_dead_event(self):
        self.subscribe()
        long = {"text": "squeeze " * 5000}  # RocketMQ's client compresses it
        structured = json.dumps({"specversion": "1.0", "id": "C3", "source": "till", "type": "SOLD", "data": 3})
        self.peer.write(self.topic, [self.cloudevent(1), Message({}, b"\xff\x00 no event"), self.cloudevent(2, long),
                                     self.cloudevent(1),
                                     Message({}, structured.encode(), "application/cloudevents+json")])
        shared = {"group": "shared"} if self.peer.has_groups else {}
        self.consume(self.stage, status=3, **shared)
        self.assertEqual(self.stage.rows("event_no, event_payload", "publish_status = 0"),
                         [("C1", '{"number": 1}'), ("C2", json.dumps(long)), ("C3", "3")])
        dead = self.stage.rows("event_type, fail_reason <> '', next_retry_time", "publish_status = ?", FAILED)
        self.assertEqual(dead, [("waybill.unreadable", 1, None)])
        # With another store, only the broker knows what was acknowledged.
        self.peer.write(self.topic, [self.cloudevent(4), self.cloudevent(4)])
        printed = self.consume(self.new_stage(), "--inbox", "billing", **shared).stdout
        self.assertEqual([json.loads(line)["id"] for line in printed.splitlines()], ["C4"])

    def test_consume_acknowledges_only_what_is_committed(self):
        self.subscribe()
        self.peer.write(self.topic, [self.cloudevent(number) for number in range(30)])
        self.stage.waybill("consume", self.peer.source(self.topic, in_flight=4, **PATIENT), "--drain", status=1,
                           store="sqlite:events.db?max_events=10")
        self.assertEqual(self.stage.count(), 10)
        self.consume(self.stage)
        self.assertEqual(self.stage.rows("event_no"), [(f"C{number}",) for number in range(30)])


class Bounded:
    """For brokers that refuse messages when a queue is full."""

    says_full = None

    def test_the_relay_waits_while_the_broker_is_at_its_capacity(self):
        self.peer.remove(self.topic)
        self.peer.create(self.topic, capacity=12)
        self.put(range(30))
        relay, taken = self.relay(), []
        self.says(self.says_full)
        self.stage.wait(lambda: taken.extend(self.peer.read(self.topic)) or not self.stage.stats()["backlog"])
        self.finish(relay)
        self.audit(taken)


class Grouped:
    """For brokers whose sources have the option `group`."""

    def test_two_stores_that_name_no_group_each_get_every_message(self):
        other = self.new_stage()
        for number, stages in enumerate([(self.stage, other), (other, self.stage)]):
            self.peer.write(self.topic, [self.cloudevent(number)])
            for stage in stages:
                self.assertIn("consumed 1 event, dropped as seen before 0", self.consume(stage).stderr)


class Partitioned:
    """For brokers whose clients choose a partition by the key."""

    def test_a_key_goes_to_the_same_partition_as_with_other_client_libraries(self):
        keys = ["1", "2", "order-4711", "polygenelubricants", "é", "订单", "😀", "a😀b", "z" * 40]
        self.stage.put(event(at, key, topic=self.topic) for at, key in enumerate(keys))
        self.finish(self.relay())
        ours = {self.peer.attribute(each, "aggregateid"): each.native["partition"] for each in self.audit()}
        self.assertEqual(ours, {key: self.peer.write(self.topic, [Message({}, b"1")], key) for key in keys})

    def test_consume_names_a_missing_topic(self):
        self.topic = "nowhere"
        self.assertRegex(self.consume(self.stage, status=1).stderr, f"nowhere.*{self.says_missing}")
