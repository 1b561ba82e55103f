"""tools/broker-server python nats_test.py [Nats.test_...]: the contracts, and what only NATS has."""

import contextlib
import json
import os
import re
import signal
import socket
import sqlite3
import unittest

from tests.integration.brokers import nats_peer
from tests.integration.brokers.consume_contract import ConsumeContract
from tests.integration.brokers.contract import PATIENT, Bounded, Contract, Grouped
from tests.integration.brokers.peer import PATIENCE, Message
from tests.integration.brokers.service_contract import ServiceContract
from tests.integration.brokers.source_contract import SourceContract
from tests.integration.brokers.stage import stop


def group_named_in(log):
    return re.search(r"this store's group is (\S+)", log)[1]


class Nats(Contract, Grouped, Bounded, SourceContract, ConsumeContract, ServiceContract, unittest.TestCase):
    peer_class = nats_peer.Nats
    says_missing, says_wrong_password, says_forbidden = "no .*stream", "Auth", "Permissions Violation"
    says_full = "maximum messages"
    says_source_missing = "no stream has it"
    repeats = False

    def tearDown(self):
        self.peer.demand_tls(False)

    def check_native(self, message):
        self.assertRegex(message.headers["Nats-Msg-Id"], "^E1~.")

    def take(self, count, store="sqlite:events.db", **options):
        """Ends as soon as it has so many new events, and returns what it has said."""
        url = self.peer.source(self.topic, accept="any", **PATIENT, **options)
        return self.stage.waybill("consume", url, "--drain", "--count", str(count), store=store).stderr

    def remake(self, **config):
        self.peer.remove(self.topic)
        self.peer.create(self.topic, **config)

    def deliver_to_subscriptions(self):
        self.stage.waybill("relay", "--drain", "--allow-destination", self.peer.url("*"))

    def test_copies_of_an_event_on_several_subjects_are_deduplicated_only_if_message_id_is_set(self):
        self.peer.create("shop.>")
        urls = [self.peer.url("shop.a"), self.peer.url("shop.b"),
                self.peer.url("shop.c", message_id="{event_no}"), self.peer.url("shop.d", message_id="{event_no}")]
        for name, url in zip("abcd", urls, strict=True):
            self.stage.waybill("subscriptions", "add", name, "--to", url)
        self.put([1])
        self.deliver_to_subscriptions()
        ids = [message.headers["Nats-Msg-Id"] for message in self.peer.read("shop.>")]
        self.assertEqual((len(ids), ids.count("E1")), (3, 1))

    def test_another_subscription_and_a_replay_are_not_deduplicated(self):
        url = self.peer.url(self.topic)
        for name in "ab":
            self.stage.waybill("subscriptions", "add", name, "--to", url)
        self.put([1])
        self.deliver_to_subscriptions()
        self.stage.waybill("replay", "a", "--since", "1h")
        self.deliver_to_subscriptions()
        self.assertEqual(len(self.peer.read(self.topic)), 3)

    def test_a_subscriptions_retry_after_a_timeout_is_deduplicated_by_jetstream(self):
        url = self.peer.url(self.topic, timeout="1s")
        self.stage.waybill("subscriptions", "add", "a", "--to", url)
        self.put([0])
        relay = self.stage.run("relay", "--allow-destination", self.peer.url("*"))
        self.stage.wait(lambda: self.peer.read(self.topic))
        os.kill(self.peer.number("pid"), signal.SIGSTOP)
        try:
            self.put([1])
            self.wait_for_log("no confirmation")
        finally:
            os.kill(self.peer.number("pid"), signal.SIGCONT)
        self.assertEqual(stop(relay), 0)
        self.deliver_to_subscriptions()
        self.assertEqual(len(self.peer.read(self.topic)), 1)

    def test_an_event_that_is_reset_to_pending_is_not_deduplicated(self):
        self.put([1])
        for _ in range(2):
            self.stage.waybill("relay", "--drain", "--to", self.peer.url("{topic}"))
            with contextlib.closing(sqlite3.connect(self.stage.folder / "events.db")) as store, store:
                store.execute("UPDATE biz_outbox_event SET publish_status = 0")
        self.assertEqual(len(self.peer.read(self.topic)), 2)

    def test_an_event_resent_on_request_is_not_deduplicated(self):
        self.put([1])
        for _ in range(3):
            self.stage.waybill("relay", "--drain", "--to", self.peer.url("{topic}"))
            self.stage.waybill("send", "--again", "E1")
        self.assertEqual(len(self.peer.read(self.topic)), 3)

    def test_headers_named_status_or_description_are_not_forwarded(self):
        self.put([1], event_headers={"Status": "paid", "DESCRIPTION": "in full", "Kept": "yes"})
        self.finish(self.relay())
        (message,) = self.audit()
        self.assertEqual({"Status", "DESCRIPTION", "Kept"} & set(message.headers), {"Kept"})

    def test_messages_with_a_status_header_or_empty_header_values_keep_all_their_headers(self):
        self.peer.write(self.topic, [Message({"Status": "503"}, b""), Message({"a": "", "b": "2", "c": ""}, b"1")])
        self.take(2)
        self.assertEqual(self.stage.rows("event_headers"), [('{"Status":"503"}',), ('{"a":"","b":"2","c":""}',)])

    def test_messages_removed_by_stream_limits_are_counted_once(self):
        self.remake(capacity=3, discard="old")
        self.write_numbers(range(5))
        self.assertNotIn("lost", self.take(3))
        self.write_numbers(range(5, 12))
        self.assertRegex(self.take(3), "4 messages lost: .*limits")
        self.write_numbers([12])
        self.assertNotIn("lost", self.take(1))
        self.assertEqual(self.numbers(), [2, 3, 4, 9, 10, 11, 12])
        self.assertEqual([(one["messages"], one["uncounted"]) for one in self.stage.stats()["source_losses"]], [(4, 0)])
        self.assertRegex(self.stage.waybill("stats").stdout, f"/{self.topic}: 4 messages lost, last at .*limits")
        self.stage.make_room()  # Or check would also warn that no relay takes the events.
        self.assertIn("4 messages lost", self.stage.waybill("check", status=1).stdout)
        self.stage.waybill("check", "--lost-within", "0s")

    def test_a_backlog_that_is_removed_is_reported_without_waiting_for_another_message(self):
        self.write_numbers([0])
        self.take(1)
        self.write_numbers(range(1, 6))
        self.peer.call(lambda streams: streams.purge_stream(self.topic))
        self.assertIn("5 messages lost", self.take(1))
        self.write_numbers([6])
        self.assertNotIn("lost", self.take(1))

    def test_gaps_caused_by_other_subjects_are_not_reported_until_limits_remove_messages(self):
        other = "other-" + self.topic
        self.remake(capacity=4, discard="old", subjects=[self.topic, other])
        for number, others, said in (0, 2, False), (1, 2, False), (2, 5, True):
            self.peer.write(other, [Message({}, b"")] * others)
            self.write_numbers([number])
            self.assertEqual("may be lost" in self.take(1), said)

    def test_unread_messages_removed_by_the_limit_of_a_subject_are_reported_but_no_others(self):
        other = "other-" + self.topic
        self.remake(max_msgs_per_subject=3, discard="old", subjects=[self.topic, other, "kept"])
        self.peer.write("kept", [Message({}, b"")])  # The stream's first message stays, so its start tells nothing.
        self.write_numbers(range(5))
        self.assertNotIn("lost", self.take(1, in_flight=1))
        self.assertNotIn("lost", self.take(2))
        for others, ours, is_lost in (2, 3, False), (5, 2, False), (0, 4, True), (5, 9, True), (1, 1, False):
            with self.subTest(others=others, ours=ours):
                self.peer.write(other, [Message({}, b"")] * others)
                self.write_numbers(range(ours))
                self.assertEqual("max_msgs_per_subject" in self.take(min(ours, 3)), is_lost)
        self.assertEqual([one["uncounted"] for one in self.stage.stats()["source_losses"]], [2])

    def test_the_limit_of_a_subject_is_counted_if_the_source_reads_the_whole_stream(self):
        self.remake(max_msgs_per_subject=2, discard="old")
        self.write_numbers([0])
        self.take(1)
        self.write_numbers(range(5))
        self.assertIn("3 messages lost", self.take(2))

    def test_a_store_keeps_its_group_when_its_origin_or_the_hosts_change(self):
        self.stage.waybill("init", "--origin", "site.a/7")
        self.write_numbers([0])
        group = group_named_in(self.take(1))
        self.assertRegex(group, "^waybill-site_a_7-[0-9a-f]{8}$")
        self.stage.execute("UPDATE waybill_note SET value = 'another' WHERE value = 'site.a/7'")
        self.write_numbers([1])
        said = self.take(1, host=f"localhost:{self.peer.port}")
        self.assertEqual((group_named_in(said), "seen before 0" in said), (group, True))

    def test_each_inbox_and_each_subject_of_a_store_has_its_own_group(self):
        self.remake(subjects=[self.topic, "second"])
        for topic in self.topic, "second":
            self.peer.write(topic, [self.cloudevent(topic)])
            for inbox in "billing", "audit":
                url = self.peer.source(topic, **PATIENT)
                printed = self.stage.waybill("consume", url, "--drain", "--count", "1", "--inbox", inbox).stdout
                self.assertIn(f'"C{topic}"', printed)

    def test_a_store_that_has_read_in_the_shared_group_stays_in_it(self):
        self.topic = "old"  # The name of its note is then not shortened.
        self.peer.create(self.topic)
        self.write_numbers([0])
        self.take(1, group="waybill")
        # Earlier releases kept that place under the URL without a group.
        self.stage.execute("UPDATE waybill_note SET name = replace(name, '?group=waybill', '')")
        for number, host in enumerate([None, f"localhost:{self.peer.port}"], 1):
            self.write_numbers([number])
            self.assertRegex(self.take(1, host=host), "(?s)goes on in the group 'waybill'.*seen before 0")

    def test_an_event_number_with_a_line_break_is_dead_where_it_would_be_a_plain_header(self):
        self.put(range(1), event_no="a\nb")
        self.stage.waybill("relay", "--drain", "--to", self.peer.url("{topic}", mode="minimal"), status=None)
        self.assertEqual(self.stage.count("fail_reason LIKE '%line break%'"), 1)

    def test_a_repeated_header_keeps_all_its_values(self):
        headers = b"NATS/1.0\r\nvia: a\r\nvia: b\r\n\r\n"
        with socket.create_connection(("127.0.0.1", self.peer.port), PATIENCE) as line:
            line.sendall(b'CONNECT {"headers":true}\r\nHPUB %s %d %d\r\n%s1\r\n'
                         % (self.topic.encode(), len(headers), len(headers) + 1, headers))
            self.stage.wait(lambda: self.peer.call(lambda streams: streams.stream_info(self.topic)).state.messages)
        self.take(1)
        self.assertEqual(self.stage.rows("event_headers"), [('{"via":["a","b"]}',)])

    def test_a_deleted_consumer_resumes_and_a_recreated_stream_is_reported(self):
        self.write_numbers(range(3))
        group = group_named_in(self.take(3))
        self.peer.call(lambda streams: streams.delete_consumer(self.topic, group))
        self.write_numbers([3])
        self.assertRegex(self.take(1), "seen before 0, kept as dead 0$")
        self.make_anew([4])
        self.assertRegex(self.take(1), "may be lost: .*made anew")
        self.assertEqual(self.numbers(), list(range(5)))

    def test_a_user_who_may_not_ask_for_the_stream_can_consume(self):
        self.write_numbers(range(3))
        self.take(3, login="reader:reader")

    def test_all_messages_are_consumed_despite_small_limits_on_the_durable_consumer(self):
        self.peer.call(lambda streams: streams._api_request(
            f"$JS.API.CONSUMER.DURABLE.CREATE.{self.topic}.waybill", json.dumps({"stream_name": self.topic, "config": {
                "durable_name": "waybill", "ack_policy": "explicit", "max_batch": 4, "max_bytes": 2000,
                "max_expires": 50_000_000, "max_ack_pending": 3}}).encode()))
        numbers = [*range(10), 10**3000, *range(10, 20)]
        self.peer.write(self.topic, [Message({}, f'"{number}"'.encode()) for number in numbers])
        self.take(21, group="waybill")
        self.assertEqual(self.stage.rows("event_payload"), [(f'"{number}"',) for number in numbers])

    def test_messages_dropped_by_max_deliver_are_counted(self):
        self.peer.add_group(self.topic, max_deliver=1, ack_wait=0.5)
        self.write_numbers(range(3))
        self.peer.take_and_leave(self.topic, 2)
        self.assertRegex(self.take(1, group="waybill"), "2 messages lost: .*max_deliver")

    def test_a_full_store_does_not_use_up_max_deliver(self):
        self.peer.add_group(self.topic, max_deliver=1)
        self.write_numbers(range(5))
        url = self.peer.source(self.topic, accept="any", group="waybill", **PATIENT)
        self.stage.waybill("consume", url, "--drain", status=1, store="sqlite:events.db?max_events=2")
        self.assertEqual(self.peer.group(self.topic).delivered.consumer_seq, 2)

    def test_messages_are_marked_in_progress_while_the_consumer_waits_for_room_in_the_store(self):
        self.peer.add_group(self.topic)
        self.write_numbers(range(2))

        async def progress(streams):
            answers = await streams._nc.subscribe(f"$JS.ACK.{self.topic}.>")
            await streams._nc.flush()
            consumer = self.start_consumer("sqlite:events.db?max_events=1", group="waybill")
            while (await answers.next_msg(PATIENCE)).data != b"+WPI":
                pass
            return consumer
        stop(self.peer.call(progress))

    def test_a_long_ack_wait_left_by_an_earlier_run_is_logged(self):
        self.peer.add_group(self.topic, ack_wait=600)
        self.write_numbers(range(3))
        self.peer.take_and_leave(self.topic, 1)
        consumer = self.start_consumer(timeout="500ms", group="waybill")
        self.wait_for_log("ack_wait of 10m")
        self.assertEqual((stop(consumer), self.numbers()), (0, []))


if __name__ == "__main__":
    unittest.main()
