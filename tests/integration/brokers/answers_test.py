"""answers_test.py [KIND]: which answers count as a confirmation, and which lossy settings are named. No broker runs."""

import contextlib
import json
import os
import subprocess
import time
import unittest
from typing import Any

from tests.integration.brokers import scripted
from tests.support.testkit import WAYBILL, eventually, new_folder, sql, unique_name, waybill

EVENT = json.dumps({"event_no": "E1", "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "PAID",
                    "topic": "orders", "event_payload": {"cents": 5}})
ENVIRONMENT = os.environ | {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}


class Answers(unittest.TestCase):
    pattern = ""  # of the URL

    def setUp(self) -> None:
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder = new_folder(self.stack)

    def url(self, *servers: Any, options: str = "", login: str = "", timeout: str = "15s") -> str:
        hosts = ",".join(server.listen(self.stack).address for server in servers)
        return f"{self.pattern.format(login + hosts)}timeout={timeout}&connect_timeout=15s&{options}".rstrip("&")

    def new_store(self) -> None:
        self.store = f"sqlite:{self.folder}/{unique_name()}.db"
        waybill("init", self.store)

    def delivers(self, *servers: Any, event: str = EVENT, **more: str) -> bool:
        self.new_store()
        waybill("put", self.store, stdin=event)
        self.log = waybill("relay", self.store, "--to", self.url(*servers, **more), "--drain", status=None,
                           env=ENVIRONMENT).stderr
        return self.is_delivered()

    def is_delivered(self) -> bool:
        return sql(self.store, "SELECT publish_status FROM biz_outbox_event") == [(2,)]

    def outlasts(self, reason: str, server: Any, **cure: Any) -> None:
        """The server is cured after the first try has failed, and there was time for a probe."""
        self.new_store()
        waybill("put", self.store, stdin=EVENT)
        log = self.folder / "log"
        relay = self.stack.enter_context(subprocess.Popen(
            [WAYBILL, "relay", "--store", self.store, "--to", self.url(server, timeout="1s")],
            stderr=self.stack.enter_context(log.open("w"))))
        self.stack.callback(relay.terminate)
        try:
            eventually(lambda: reason in log.read_text())
            time.sleep(3)
        finally:
            vars(server).update(cure)
        eventually(self.is_delivered)

    def confirms(self, *servers: Any, **more: Any) -> None:
        self.assertTrue(self.delivers(*servers, **more), self.log)

    def takes_a_long_upload(self, server: Any) -> None:
        """A timeout for the whole upload fails each try, and a busy machine, which stalls the link, only some."""
        large = json.dumps(json.loads(EVENT) | {"event_payload": "x" * 600_000})
        eventually(lambda: self.delivers(server.on_a_slow_link(), event=large, timeout="500ms"), lambda: self.log)

    def waits(self, reason: str, *servers: Any, **more: Any) -> None:
        self.assertFalse(self.delivers(*servers, **more), self.log)
        self.assertIn(reason, waybill("stats", self.store, "--json").stdout)

    def warnings(self, *servers: Any, **more: str) -> str:
        """Returns what `doctor` warns of. Only with --strict does that change its exit status."""
        self.new_store()
        self.to = self.url(*servers, **more)
        lines = waybill("doctor", self.store, "--to", self.to, "--json").stdout.splitlines()
        found = [one for one in map(json.loads, lines) if one["name"] == "durability"]
        self.assertTrue(found)
        self.assertNotIn("not examined", str(found))
        warnings = "\n".join(one["detail"] for one in found if one["level"] == "warning")
        waybill("doctor", self.store, "--to", self.to, "--strict", status=1 if warnings else 0)
        return warnings


class Redis(Answers):
    pattern = "redis://{}/orders?"

    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.takes_a_long_upload(scripted.Redis())

    def test_an_event_is_delivered_only_once_xadd_returns_an_entry_id(self) -> None:
        self.confirms(scripted.Redis())
        self.waits("NOPERM", scripted.Redis(forbidden=("XADD",)))

    def test_a_single_redis_error_is_retried_and_is_not_an_outage(self) -> None:
        self.confirms(scripted.Redis().at_first(entry="-BUSY Redis is busy running a script"))

    def test_replicas_2_is_not_satisfied_by_one_confirming_replica(self) -> None:
        self.confirms(scripted.Redis(replicas=2), options="replicas=2")
        self.waits("only 1 of 2", scripted.Redis(replicas=2, confirming=1), options="replicas=2", timeout="2s")

    def test_the_relay_waits_for_all_redis_replicas_unless_the_url_sets_replicas(self) -> None:
        self.confirms(scripted.Redis(replicas=2))
        self.waits("only 1 of 2", scripted.Redis(replicas=2, confirming=1), timeout="2s")
        self.assertIn("only 1 of 2", waybill("check", self.store, status=1).stdout)
        self.confirms(scripted.Redis(replicas=2, confirming=1), options="replicas=1")
        self.confirms(scripted.Redis(replicas=2, confirming=0), options="replicas=0")

    def test_a_subscription_also_waits_for_the_replicas_to_confirm(self) -> None:
        for confirming, said in [(0, "only 0 of 1"), (1, "delivered 1")]:
            self.new_store()
            url = self.url(scripted.Redis(replicas=1, confirming=confirming), timeout="15s" if confirming else "2s")
            waybill("subscriptions", self.store, "add", "one", "--to", url)
            waybill("put", self.store, stdin=EVENT)
            done = waybill("relay", self.store, "--allow-destination", url.partition("/orders")[0], "--drain",
                           status=None)
            self.assertIn(said, done.stderr)

    def test_a_replica_that_has_joined_must_confirm_too(self) -> None:
        self.waits("only 0 of 1", scripted.Redis(confirming=0, after_xadd={"replicas": 1, "syncs": 1}), timeout="2s")
        self.confirms(scripted.Redis(after_xadd={"replicas": 1, "syncs": 1}))

    def test_an_entry_is_written_once_however_long_a_replica_takes(self) -> None:
        self.outlasts("only 1 of 2", server := scripted.Redis(replicas=2, confirming=1), confirming=2)
        self.assertEqual(server.entries, 1)

    def test_a_replica_that_has_long_been_silent_is_not_waited_for(self) -> None:
        self.confirms(server := scripted.Redis(replicas=2, confirming=1, after_xadd={"lag": 30}))
        self.assertEqual(server.entries, 1)

    def test_a_primary_whose_replica_was_promoted_is_not_waited_for(self) -> None:
        promoted = scripted.Redis(history="second", parent="first")
        self.waits("a primary too", scripted.Redis(replicas=1, confirming=0), promoted, options="replicas=1")

    def test_nothing_counts_as_delivered_while_the_primary_may_have_been_replaced(self) -> None:
        self.waits("no replica left", scripted.Redis(syncs=1, sentinels=1))
        self.waits("no replica left", scripted.Redis(sentinels=1, after_xadd={"syncs": 1}))
        self.waits("not the primary", scripted.Redis(after_xadd={"role": "slave", "history": "second"}))
        self.confirms(scripted.Redis(syncs=1))
        promoted = scripted.Redis(history="second", parent="first", forbidden=("XADD",))
        self.waits("NOPERM", scripted.Redis(replicas=1), promoted)

    def test_a_user_without_rights_for_info_or_wait_delivers_only_where_that_is_safe(self) -> None:
        least = ("INFO", "WAIT", "PUBSUB")
        self.confirms(scripted.Redis(forbidden=least))
        self.waits("only 1 of 2", scripted.Redis(forbidden=("INFO",), replicas=2, confirming=1), timeout="2s")
        self.waits("without WAIT", scripted.Redis(forbidden=least), scripted.Redis(role="replica"))

    def test_a_url_login_without_a_colon_is_tried_as_a_password_and_then_as_a_user_name(self) -> None:
        self.confirms(scripted.Redis(login=["word"]), login="word@")
        self.confirms(scripted.Redis(login=["word", ""]), login="word@")
        self.waits("WRONGPASS", scripted.Redis(login=["other"]), login="word@")

    def test_doctor_warns_about_broker_settings_and_url_options_that_can_lose_events(self) -> None:
        self.assertEqual(self.warnings(scripted.Redis(policy="volatile-lru", appendfsync="everysec", replicas=1)), "")
        for said, settings in [("appendonly", {"appendonly": 0}), ("appendfsync", {"appendfsync": "no"}),
                               ("INFO", {"forbidden": ("INFO",)}), ("WAIT", {"forbidden": ("WAIT",), "replicas": 1}),
                               ("during a failover", {"replicas": 2}), ("allkeys-lru", {"policy": "allkeys-lru"})]:
            self.assertIn(said, self.warnings(scripted.Redis(**settings)))
        config = self.folder / "waybill.toml"
        self.assertRegex(waybill("setup", self.store, "--to", self.to, "-o", config).stdout, "warning .*allkeys-lru")
        self.assertRegex(waybill("doctor", self.store, "-c", config).stdout, "warning .*allkeys-lru")
        self.assertIn("maxlen", self.warnings(scripted.Redis(), options="maxlen=5"))
        self.assertIn("wait for 0", self.warnings(scripted.Redis(replicas=1), options="replicas=0"))


class Nats(Answers):
    pattern = "nats://{}/orders.{{topic}}?"

    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.takes_a_long_upload(scripted.Nats('{"stream":"S", "seq":1}'))

    def test_a_single_nats_error_is_retried_and_is_not_an_outage(self) -> None:
        self.confirms(scripted.Nats('{"stream":"S", "seq":1}').at_first(answer='{"error":{"code":503}}'))

    def test_only_an_acknowledgement_from_a_jetstream_stream_counts_as_delivered(self) -> None:
        self.confirms(scripted.Nats('{"stream":"S", "seq":1}'))
        self.waits("full", scripted.Nats('{"error":{"description":"full"},"stream":"S","seq":0}'))
        for answer in ("", "+OK", '{"stream":"S"}', '{"seq":1}'):
            self.waits("no stream takes it", scripted.Nats(answer))

    def test_doctor_warns_about_broker_settings_and_url_options_that_can_lose_events(self) -> None:
        def server(subject: str = "orders.>", **settings: Any) -> scripted.Nats:
            config = {"name": "S", "subjects": [subject], "storage": "file", "discard": "old", "max_msgs": -1}
            return scripted.Nats(json.dumps({"total": 1, "streams": [{"config": config | settings}]}))

        for harmless in (server(), server("users.>", storage="memory"), server(max_msgs=5, discard="new")):
            self.assertEqual(self.warnings(harmless), "")
        for said, lossy in [("memory", server("*.paid", storage="memory")), ("discard old", server(max_bytes=5)),
                            ("interest", server(retention="interest")), ("JetStream", scripted.Nats("")),
                            ("per_subject", server(max_msgs_per_subject=1))]:
            self.assertIn(said, self.warnings(lossy))
        self.assertIn("message_id", self.warnings(server(), options="message_id={aggregate_id}"))


class Mqtt(Answers):
    pattern = "mqtt://{}/orders?"

    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.takes_a_long_upload(scripted.Mqtt(0))

    def test_a_single_mqtt_error_is_retried_and_is_not_an_outage(self) -> None:
        for code in (0x80, 0x97, None):
            self.confirms(scripted.Mqtt(0).at_first(code=code))

    def test_only_a_puback_without_an_error_counts_as_delivered(self) -> None:
        self.confirms(scripted.Mqtt(0))
        self.waits("MQTT at", scripted.Mqtt(None))
        self.waits("Unspecified", scripted.Mqtt(0x80))
        self.waits("Not authorized", scripted.Mqtt(0x87))

    def test_an_event_waits_for_a_subscriber_unless_it_is_retained_or_the_url_says_otherwise(self) -> None:
        for options in ("", "retain=yes&no_subscriber=wait"):
            self.waits("No matching subscribers", scripted.Mqtt(0x10), options=options)
        for options in ("retain=yes", "no_subscriber=deliver"):
            self.confirms(scripted.Mqtt(0x10), options=options)

    def test_doctor_warns_about_broker_settings_and_url_options_that_can_lose_events(self) -> None:
        self.assertEqual(self.warnings(scripted.Mqtt(0)), "")
        self.assertIn("3.1.1", self.warnings(scripted.Mqtt(0), options="version=3.1.1"))
        self.assertIn("nobody subscribes", self.warnings(scripted.Mqtt(0), options="no_subscriber=deliver"))


class Amqp(Answers):
    pattern = "amqp://{}/?"

    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.takes_a_long_upload(scripted.Amqp("ack"))

    def test_a_single_amqp_nack_is_retried_and_is_not_an_outage(self) -> None:
        self.confirms(scripted.Amqp("ack").at_first(outcome="nack"))

    def test_an_alarm_is_waited_out_on_one_connection(self) -> None:
        self.outlasts("publishers are blocked", server := scripted.Amqp("alarm"), outcome="ack")
        self.assertEqual(server.connections, 1)

    def test_only_the_ack_of_a_routed_message_counts_as_delivered(self) -> None:
        self.confirms(server := scripted.Amqp("ack"))
        self.assertTrue(server.is_persistent)
        self.waits("nack", scripted.Amqp("nack"))
        self.waits("RabbitMQ at", scripted.Amqp("other"))
        self.waits("NO_ROUTE", scripted.Amqp("unroutable"))

    def test_doctor_warns_about_broker_settings_and_url_options_that_can_lose_events(self) -> None:
        self.assertEqual(self.warnings(scripted.Amqp("ack")), "")
        self.assertIn("no queue takes", self.warnings(scripted.Amqp("ack"), options="no_subscriber=deliver"))


class Rocketmq(Answers):
    pattern = "rocketmq://{}/orders?"

    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.takes_a_long_upload(scripted.Rocketmq())

    def test_a_single_rocketmq_error_is_retried_and_is_not_an_outage(self) -> None:
        for code in (1, 2, 10, 12):
            self.confirms(scripted.Rocketmq().at_first(code=code))

    def test_only_the_status_send_ok_counts_as_delivered(self) -> None:
        self.confirms(server := scripted.Rocketmq())
        self.assertTrue(server.was_asked_to_wait)
        for code, said in [(10, "not flushed"), (11, "no replica"), (12, "not replicated")]:
            self.waits(said, scripted.Rocketmq(code))

    def test_doctor_warns_about_broker_settings_and_url_options_that_can_lose_events(self) -> None:
        config = "brokerRole=ASYNC_MASTER\nflushDiskType={}SYNC_FLUSH\n"
        self.assertEqual(self.warnings(scripted.Rocketmq(config=config.format(""))), "")
        self.assertIn("ASYNC_FLUSH", self.warnings(scripted.Rocketmq(config=config.format("A"))))


class Aws(Answers):
    def test_an_upload_that_makes_progress_outlasts_the_timeout(self) -> None:
        self.pattern = "sqs://{}/123456789012/orders?tls=no&region=us-east-1&"
        self.takes_a_long_upload(scripted.Aws('{"Successful":[{"Id":"@"}]}'))

    def test_a_single_aws_error_is_retried_and_is_not_an_outage(self) -> None:
        for scheme, taken in [("sqs", '{"Successful":[{"Id":"@"}]}'),
                              ("sns", "<Successful><member><Id>@</Id></member></Successful>")]:
            self.pattern = scheme + "://{}/123456789012/orders.fifo?tls=no&region=us-east-1&"
            self.confirms(scripted.Aws(taken).at_first(answer=taken.replace("Successful", "Failed")))
            for status in (500, 429, None):
                self.confirms(scripted.Aws(taken).at_first(status=status))

    def test_only_an_entry_that_is_listed_as_successful_is_confirmed(self) -> None:
        def in_json(listed: str, entry: str) -> str:
            return json.dumps({listed: [{"Id": entry, "Code": "InternalError"}]})

        def in_xml(listed: str, entry: str) -> str:
            return f"<{listed}><member><Id>{entry}</Id><Code>InternalError</Code></member></{listed}>"

        for scheme, answer in [("sqs", in_json), ("sns", in_xml)]:
            self.pattern = scheme + "://{}/123456789012/orders?tls=no&region=us-east-1&"
            self.confirms(scripted.Aws(answer("Successful", "@")))
            self.waits("InternalError", scripted.Aws(answer("Failed", "@")))
            self.waits("does not confirm", scripted.Aws(answer("Successful", "1@")))
            self.waits("not accepted", scripted.Aws(answer("Successful", "@"), 500))


class Kafka(Answers):
    pattern = "kafka://{}/orders?"

    def test_a_single_kafka_error_is_retried_and_is_not_an_outage(self) -> None:
        for code in (-1, 6, 7, 19):
            with self.subTest(code):
                self.confirms(scripted.Kafka(code, times=1))

    def test_only_a_delivery_report_without_an_error_counts_as_delivered(self) -> None:
        self.confirms(scripted.Kafka(0))
        self.waits("authorization", scripted.Kafka(29))

    def test_reconcile_expects_only_what_the_routes_send_to_the_topic(self) -> None:
        self.new_store()
        for topic in ("orders", "users", "mail"):
            waybill("put", self.store, stdin=EVENT.replace("E1", topic).replace('"topic": "orders"',
                                                                                 f'"topic": "{topic}"'))
        orders = self.url(scripted.Kafka(0))
        waybill("relay", self.store, "--to", "mail=stdout:", "--to", orders.replace("orders", "{topic}"), "--drain")
        said = waybill("reconcile", self.store, "--against", orders, "--grace", "0s", "--send-again", "--json").stdout
        self.assertEqual([json.loads(said)[count] for count in ("arrived", "elsewhere", "sent_again")], [1, 2, 0])

    def test_librdkafka_settings_that_weaken_acks_or_idempotence_are_refused(self) -> None:
        for setting in ("acks=1", "acks=0", "enable.idempotence=false"):
            self.assertFalse(self.delivers(scripted.Kafka(0), options=f"librdkafka={setting}"))
            self.assertIn("is refused", self.log)


if __name__ == "__main__":
    unittest.main()
