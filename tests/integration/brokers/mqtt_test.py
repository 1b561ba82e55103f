"""tools/broker-server python mqtt_test.py [Mqtt.test_...]: the contracts, and what only Mosquitto has."""

import contextlib
import itertools
import json
import re
import shutil
import signal
import socket
import threading
import unittest

from tests.integration.brokers import mqtt_peer
from tests.integration.brokers.contract import PATIENT, Contract
from tests.integration.brokers.peer import Message, eventually
from tests.integration.brokers.source_contract import SourceContract
from tests.integration.brokers.stage import FAILED, Stage, event, stop


class Mqtt(Contract, SourceContract, unittest.TestCase):
    peer_class = mqtt_peer.Mqtt
    tells_lag = False
    says_missing, says_wrong_password, says_forbidden = " subscribe", "login is refused", "Not authorized"

    def check_native(self, message):
        self.assertEqual(message.native["qos"], 1)

    def subscribe(self):
        self.consume(self.stage)

    def forget(self, client_id):
        with self.peer.session(client_id, keep=False, prefix=""):
            pass

    def leave_common_session(self, *topics):
        """As a consumer without a client_id did in earlier releases."""
        self.addCleanup(self.forget, "waybill")
        with self.peer.session("waybill", prefix="") as (client, came):
            client.subscribe([(topic, 1) for topic in topics])
            eventually(lambda: came, step=client.loop)

    def source(self, topic, **options):
        """Without a client_id, unless the options have one."""
        return self.peer.source(topic, **{**PATIENT, "accept": "any", "client_id": None, **options})

    def meet(self, stage, topic, **options):
        """Subscribes, without the second that a drain waits."""
        before = len(stage.log())
        consumer = stage.run("consume", self.source(topic, **options))
        stage.wait(lambda: "consuming" in stage.log()[before:])
        self.assertEqual(stop(consumer), 0)
        return stage.log()[before:]

    def take(self, count, stage=None, **options):
        url = self.source(self.topic, **options)
        return (stage or self.stage).waybill("consume", url, "--count", str(count)).stderr

    def test_stores_and_topic_filters_each_get_a_separate_mqtt_session_by_default(self):
        copy = self.new_stage()
        for stage, topic in (self.stage, self.topic), (copy, self.topic), (self.stage, "other"):
            self.assertNotIn("warning", self.meet(stage, topic))
        self.peer.write("other", [Message({}, b"0")])
        self.write_numbers([1])
        for stage in self.stage, copy:
            self.take(1, stage)
            self.assertEqual(stage.rows("event_payload"), [("1",)])

    def read_as(self, inbox):
        """Returns the payloads that the inbox gets, and the log."""
        done = self.stage.waybill("consume", self.source(self.topic), "--drain", "--inbox", inbox)
        return [json.loads(line)["data"] for line in done.stdout.splitlines()], done.stderr

    def test_a_store_and_each_of_its_inboxes_have_a_session_of_their_own(self):
        said = self.read_as("billing")[1] + self.meet(self.stage, self.topic) + self.read_as("search")[1]
        self.assertNotIn("warning", said)
        self.write_numbers([1, 2])
        self.assertEqual([self.read_as(inbox)[0] for inbox in ("search", "billing")], [[1, 2], [1, 2]])
        self.take(2)

    def test_the_first_inbox_keeps_the_session_that_all_once_shared_and_the_next_is_warned(self):
        self.meet(self.stage, self.topic)
        # Without its record of the reader, the store is as an inbox left it in 0.6.0.
        self.stage.execute("DELETE FROM waybill_note WHERE name LIKE 'waybill.source reader %'")
        self.write_numbers([1])
        got, said = self.read_as("billing")
        self.assertEqual((got, "warning" in said), ([1], False))
        self.assertIn("once shared their place", self.read_as("search")[1])
        self.write_numbers([2])
        for inbox in "search", "billing":
            got, said = self.read_as(inbox)
            self.assertEqual((got, "warning" in said), ([2], False))

    def test_the_shared_session_of_earlier_releases_goes_to_the_store_whose_filter_matches_its_messages(self):
        self.leave_common_session(self.topic)
        self.write_numbers([0])
        self.assertIn("had no messages for this filter", self.meet(self.new_stage(), "other"))
        self.assertIn("client_id=waybill", self.take(1))
        self.write_numbers([1])
        self.take(1)
        self.assertEqual(self.numbers(), [0, 1])

    def test_another_filters_message_in_the_legacy_shared_session_stops_consume_and_stays_on_the_broker(self):
        self.leave_common_session(self.topic, "refunds")
        self.peer.write("refunds", [Message({}, b"0")])
        self.write_numbers([1])
        self.assertRegex(self.consume(self.stage, status=1, client_id=None).stderr, "'refunds'.*client_id=waybill")
        self.take(2, client_id="waybill")

    def test_a_session_that_the_broker_has_forgotten_is_reported(self):
        self.meet(self.stage, self.topic, client_id="forgotten")
        self.forget("forgotten")
        self.assertRegex(self.meet(self.stage, self.topic, client_id="forgotten"), "may be lost: .*forgotten the")
        self.assertNotIn("lost", self.meet(self.stage, self.topic, client_id="forgotten"))

    def test_two_consumers_with_one_client_id_log_the_conflict(self):
        consumers = [self.start_consumer(client_id="twice") for _ in range(2)]
        self.wait_for_log("taken the session 'twice'.*client_id")
        self.assertEqual([stop(consumer) for consumer in consumers], [0, 0])

    def test_a_consumer_whose_store_is_full_acknowledges_only_the_messages_that_it_stored(self):
        """Over TLS, because pings and single acknowledgements are written past the library."""
        options = {"client_id": "exact", **self.peer.secure()}
        self.meet(self.stage, self.topic, **options)
        self.write_numbers(range(9))
        consumer = self.start_consumer("sqlite:events.db?max_events=4", **options)
        self.wait_for_log("max_events")
        stop(consumer)
        self.take(5, **options)
        self.assertEqual(self.numbers(), list(range(9)))

    def test_an_attribute_with_a_control_character_makes_only_its_own_event_dead(self):
        self.stage.put([event(1, "a\tb", topic=self.topic), event(2, 2, topic=self.topic)])
        relay = self.relay()
        self.stage.wait(lambda: self.stage.count("fail_reason LIKE '%mode=structured%'"))
        self.finish(relay, but=1)
        self.assertEqual(len(self.audit()), 1)

    def test_version_3_can_publish_and_read_back(self):
        copy, old = self.new_stage(), {"version": "3.1.1"}
        self.peer.write(self.topic, [Message({}, b"0")], retain=True)
        self.take(1, copy, **old)
        self.put([1], event_payload="x" * 2000)
        self.put([2])
        self.finish(self.relay(max_packet=1000, **old), but=1)
        self.assertEqual(self.stage.rows("event_no", "publish_status = ?", FAILED), [("E1",)])
        self.consume(copy, accept="any", client_id=None, **old)
        self.assertEqual(copy.rows("event_no")[1:], [("E2",)])  # The retained message has not come again.
        message = self.peer.read(self.topic)[-1]
        self.assertEqual((message.headers, json.loads(message.body)["id"]), ({}, "E2"))

    def test_minimal_mode_messages_are_deduplicated_per_sender_and_not_across_senders(self):
        """Two devices have the same numbers and readings, and each sends them twice."""
        payloads = [{"c": 21.5}, "text", {"waybill:datacontenttype": "image/png", "data_base64": "AP8="}]
        for version, ending, sent in ("5", "", payloads), ("3.1.1", "/{event_no}~{origin}", payloads[:2]):
            with self.subTest(version):
                centre, topic = self.new_stage(), f"{self.topic}/v{version}"
                source = self.source(f"{topic}/%23", accept="minimal", version=version)
                centre.waybill("consume", source, "--drain")
                for origin in "site/a", "b":
                    device = self.new_stage()
                    device.waybill("init", "--origin", origin)
                    device.put(event(f"~{at}", event_payload=payload) for at, payload in enumerate(sent))
                    for _ in range(2):
                        url = self.peer.url(topic + ending, mode="minimal", version=version, **PATIENT)
                        device.waybill("relay", "--drain", "--to", url)
                        device.execute("UPDATE biz_outbox_event SET publish_status = 0")
                centre.waybill("consume", source, "--drain")
                rows = centre.rows("event_source, substr(event_no, 1, 3), topic, event_headers, event_payload")
                self.assertEqual([(*row[:4], json.loads(row[4])) for row in rows],
                                 [(origin, f"E~{at}", topic, None, payload)
                                  for origin in ("site/a", "b") for at, payload in enumerate(sent)])

    def test_minimal_mode_reaches_the_right_topics_when_the_brokers_topic_aliases_run_out(self):
        topics = [f"{self.topic}/{at}" for at in range(15)]  # Mosquitto has ten.
        self.peer.create(f"{self.topic}/+")
        self.stage.put(event(at, topic=topics[at % 15]) for at in range(45))
        self.finish(self.relay(mode="minimal"))
        self.assertEqual([one.native["topic"] for one in self.peer.read(f"{self.topic}/+")], topics * 3)

    def test_10000_readings_cost_at_most_60_bytes_each(self):
        self.addCleanup(self.peer.remove, self.topic)
        url = self.peer.url(self.topic, **PATIENT)
        report = self.stage.waybill("bench", "--only", "wire", "--json", "--broker", url).stdout
        line = json.loads(report)["measures"][-1]
        self.assertTrue(40 < line["ours"] <= 60 and 200 < line["other"]["value"], line)

    def test_options_that_need_mqtt_5_are_refused_with_version_3(self):
        for option in {"mode": "binary"}, {"no_subscriber": "wait"}:
            done = self.stage.waybill("relay", "--to", self.peer.url("t", version="3.1.1", **option), status=2)
            self.assertIn("needs MQTT 5", done.stderr)
        done = self.stage.waybill("relay", "--to", self.peer.url("t", version="3.1.1", mode="minimal"), status=2)
        self.assertIn("/{event_no}~{origin}", done.stderr)

    def test_a_broker_that_has_only_version_3_is_named_as_the_cause_of_a_failed_connection(self):
        def refuse(listener, answer):
            with listener.accept()[0] as client:
                client.recv(1000)
                client.sendall(answer)
        for answer in b"\x20\x02\x00\x01", b"":  # Some say "unacceptable protocol version", and some hang up.
            with socket.create_server(("127.0.0.1", 0)) as listener:
                threading.Thread(target=refuse, args=(listener, answer), daemon=True).start()
                host = f"127.0.0.1:{listener.getsockname()[1]}"
                self.assertIn("version=3.1.1", self.consume(self.stage, status=1, host=host).stderr)


class ShortQueue(unittest.TestCase):
    """A Mosquitto that keeps ten messages for a subscriber, between a device's store and a centre's."""

    @classmethod
    def setUpClass(cls):
        cls.peer_class = mqtt_peer.Mqtt
        Contract.setUpClass.__func__(cls)
        cls.peer.stop()
        settings = cls.peer.folder / "mosquitto.conf"
        settings.write_text(re.sub(r"max_queued_messages \d+", "max_queued_messages 10", settings.read_text()))
        cls.peer.start()

    def setUp(self):
        self.device, self.centre = (self.enterContext(contextlib.closing(Stage())) for _ in range(2))
        self.topic, self.numbers = self._testMethodName[5:40], itertools.count()
        self.source = self.peer.plain_source(self.topic + "/%23")
        self.drain()

    def drain(self):
        return self.centre.waybill("consume", self.source, "--drain").stderr

    def send(self, count, topic="a", *words):
        self.device.put(event(number, number, topic=topic) for number in itertools.islice(self.numbers, count))
        self.device.waybill("relay", "--drain", "--to", self.peer.url(self.topic + "/{topic}", **PATIENT), *words)

    def test_dropped_messages_are_counted_once_although_both_sides_restart(self):
        self.send(25)
        self.assertNotIn("lost", self.drain())
        dropped = 25 - self.centre.count()
        self.send(1)
        self.assertRegex(self.drain(), f"warning {dropped} messages lost: .*/a': .*max_queued_messages")
        self.send(1)
        self.assertNotIn("lost", self.drain())
        self.assertEqual([one["messages"] for one in self.centre.stats()["source_losses"]], [dropped])

    def test_no_loss_is_reported_for_several_workers_a_killed_relay_or_a_copied_store(self):
        self.send(3, "a", "--workers", "3", "--batch", "1")
        self.send(2, "b")
        shutil.copy(self.device.folder / "events.db", copy := self.device.folder / "copy.db")
        self.device.put([event("killed", topic="a")])
        relay = self.device.run("relay", "--to", self.peer.url(self.topic + "/{topic}", **PATIENT))
        self.device.wait_for_delivery()
        relay.kill()
        relay.wait()
        self.assertNotIn("lost", self.drain())
        self.send(2)
        for file in self.device.folder.glob("events.db*"):
            file.unlink()
        copy.rename(self.device.folder / "events.db")
        self.send(2)
        self.assertNotIn("lost", self.drain())
        self.assertEqual(self.centre.count(), 10)

    def test_no_loss_is_reported_when_two_processes_of_a_store_take_the_session_in_turns(self):
        first = self.centre.run("consume", self.source)
        self.send(2)
        self.centre.wait(lambda: self.centre.count() == 2)
        first.send_signal(signal.SIGSTOP)
        self.send(3)
        self.drain()
        first.send_signal(signal.SIGCONT)
        self.centre.wait(lambda: "taken the session" in self.centre.log())
        self.send(1)
        self.centre.wait(lambda: self.centre.count() == 6)
        self.assertEqual((stop(first), self.centre.stats().get("source_losses", [])), (0, []))


if __name__ == "__main__":
    unittest.main()
