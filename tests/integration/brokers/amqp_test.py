"""tools/broker-server python amqp_test.py [Amqp.test_...]: the contracts, and what only RabbitMQ has."""

import re
import time
import unittest
from decimal import Decimal

from tests.integration.brokers import amqp_peer
from tests.integration.brokers.contract import PATIENT, Bounded, Contract
from tests.integration.brokers.peer import Message, eventually
from tests.integration.brokers.source_contract import SourceContract
from tests.integration.brokers.stage import stop


class Amqp(Contract, Bounded, SourceContract, unittest.TestCase):
    peer_class = amqp_peer.Amqp
    says_missing, says_wrong_password, says_forbidden = "no exchange", "Login was refused", "access to exchange"
    says_full, says_source_missing = "full", "no queue"

    def check_native(self, message):
        self.assertEqual([message.native[name] for name in ("routing_key", "message_id", "type", "delivery_mode")],
                         ["eu", "E1", "ORDER_PAID", 2])

    def test_a_message_that_is_routed_to_no_queue_is_not_counted_as_delivered(self):
        with self.peer.channel() as channel:
            channel.queue_delete(self.topic)
        self.is_refused("no queue.*no_subscriber=deliver")
        self.finish(self.relay(no_subscriber="deliver"))

    def test_an_event_type_over_255_bytes_is_truncated_in_the_amqp_property_but_not_in_the_header(self):
        self.put([1], event_type="😀" * 64)
        self.finish(self.relay())
        (message,) = self.peer.read(self.topic)
        self.assertEqual((message.native["type"], message.headers["cloudEvents_type"]), ("😀" * 63, "😀" * 64))

    def test_headers_reserved_by_rabbitmq_are_not_forwarded(self):
        self.put([1], event_headers={"x-death": "none", "x-delivery-count": "9", "x-delay": "5"})
        self.finish(self.relay())
        (message,) = self.audit()
        self.assertEqual([name for name in message.headers if name.startswith("x-")], ["x-delay"])

    def test_headers_that_are_arrays_tables_or_decimals_are_consumed(self):
        self.peer.write(self.topic, [Message({"path": ["a", {"hops": 2}], "price": Decimal("-1.25")}, b"1")])
        self.consume(self.stage, accept="any")
        self.assertEqual(self.stage.rows("event_headers ->> 'path', event_headers ->> 'price'"),
                         [('["a",{"hops":"2"}]', "-125e-2")])

    def test_sasl_external_logs_in_with_a_client_certificate_and_fails_for_an_unknown_user(self):
        login = {**self.peer.secure(""), "sasl": "external", "client_cert_file": self.peer.folder / "client.pem",
                 "client_key_file": self.peer.folder / "client-key.pem"}
        self.put([1])
        self.finish(self.relay(**login))
        self.consume(self.new_stage(), "--count", "1", **login)
        # The server's own certificate names a user that does not exist, so nobody has got in as guest.
        stranger = {**login, "client_cert_file": self.peer.folder / "cert.pem",
                    "client_key_file": self.peer.folder / "key.pem"}
        self.assertIn("EXTERNAL", self.consume(self.stage, status=1, **stranger).stderr)
        self.assertIn("client_cert_file", self.consume(self.stage, status=2, sasl="external").stderr)

    def take(self, count, **options):
        """Ends as soon as it has so many new events, and returns what it has said."""
        url = self.peer.source(self.topic, accept="any", **PATIENT, **options)
        return self.stage.waybill("consume", url, "--count", str(count)).stderr

    def remake(self, numbers=(), **arguments):
        self.peer.remove(self.topic)
        self.peer.create(self.topic, **arguments)
        self.write_numbers(numbers)

    def test_each_inbox_of_a_store_has_its_own_place_in_a_stream(self):
        self.remake(range(2), queue_type="stream")
        for inbox in "billing", "search":
            printed = self.consume(self.stage, "--inbox", inbox, accept="any").stdout
            self.assertEqual(len(printed.splitlines()), 2, inbox)

    def test_reading_a_stream_resumes_after_a_restart_and_after_it_is_recreated(self):
        self.remake(range(3), queue_type="stream")
        self.take(3)
        for number in 3, 4:  # Each is a chunk, so the place is not in the last one.
            self.write_numbers([number])
        self.assertRegex(self.take(2), "seen before 0, kept as dead 0$")
        for numbers in range(5, 7), range(7, 12):  # One is shorter than its predecessor, and one is longer.
            self.remake(numbers, queue_type="stream")
            self.assertRegex(self.take(len(numbers)), "may be lost: .*made anew")
        self.assertEqual(self.numbers(), list(range(12)))

    def test_from_latest_skips_the_messages_before_the_first_connection(self):
        self.remake([0], queue_type="stream")
        second = int(time.time())
        eventually(lambda: int(time.time()) > second)
        self.consume(self.stage, accept="any", **{"from": "latest"})
        self.write_numbers([1])
        self.take(1, **{"from": "latest"})
        self.assertEqual(self.numbers(), [1])

    def write_segments(self, count):
        """Of a stream that keeps two or three. Returns once its retention has removed the first of them."""
        for _ in range(count):
            self.peer.write(self.topic, [Message({}, b"1" + b" " * 20_000)])
        eventually(lambda: self.peer.first_offset(self.topic) > 4)

    def test_messages_removed_by_stream_retention_are_counted(self):
        self.remake([0], queue_type="stream", max_length_bytes=50_000, stream_max_segment_size_bytes=10_000)
        self.take(1)
        self.write_segments(10)
        said = self.consume(self.stage, accept="any").stderr
        counted = sum(map(int, re.findall(r"(\d+) messages lost: .*retention removed", said)))
        self.assertGreaterEqual(counted, 11 - self.stage.count())  # Each segment has a record of the stream's own.

    def test_messages_removed_by_retention_while_the_store_is_full_are_reported(self):
        self.remake(range(4), queue_type="stream", max_length_bytes=50_000, stream_max_segment_size_bytes=10_000)
        consumer = self.start_consumer("sqlite:events.db?max_events=2", in_flight=1)
        self.wait_for_log("max_events")
        self.write_segments(10)
        self.stage.wait(lambda: self.stage.make_room() or "retention removed" in self.stage.log())
        stop(consumer)

    def test_a_full_store_does_not_use_up_the_queues_delivery_limit(self):
        self.remake(range(12), queue_type="quorum", delivery_limit=1)
        for _ in range(2):
            done = self.stage.waybill("consume", self.peer.source(self.topic, accept="any", **PATIENT), "--drain",
                                      status=1, store="sqlite:events.db?max_events=7")
        self.assertRegex(done.stderr, "store is full.*delivery limit")
        self.consume(self.stage, accept="any")
        self.assertEqual(self.numbers(), list(range(12)))

    def test_a_deleted_queue_is_reported_once_as_a_possible_loss(self):
        self.write_numbers([0])
        self.take(1)
        self.peer.remove(self.topic)
        self.assertEqual(["may be lost" in self.consume(self.stage, status=1).stderr for _ in range(2)], [True, False])

    def test_the_relay_waits_out_a_memory_alarm_of_the_broker(self):
        self.put(range(16), aggregates=8, event_payload="x" * 500_000)
        self.peer.limit_memory(0.0)
        try:
            self.stage.wait(lambda: "memory resource limit alarm set" in (self.peer.folder / "log").read_text())
            relay = self.relay(timeout="2s")
            self.says("low on memory")
        finally:
            self.peer.limit_memory(0.4)
        self.finish(relay)
        self.audit(may_repeat=True)


if __name__ == "__main__":
    unittest.main()
