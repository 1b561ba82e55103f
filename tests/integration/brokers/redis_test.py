"""tools/broker-server python redis_test.py [Redis.test_...]: the contract, and what only Redis has."""

import base64
import json
import os
import signal
import subprocess
import unittest
from collections.abc import Callable

from tests.integration.brokers import redis_peer
from tests.integration.brokers.contract import PATIENT, Contract
from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED, SUCCEEDED, event


class Redis(Contract, unittest.TestCase):
    peer_class = redis_peer.Redis
    says_wrong_password, says_forbidden = "WRONGPASS", "NOPERM"
    uncertified_name = "other.localhost"  # libcurl rewrites 127.1 to 127.0.0.1, and resolves this name by itself.

    # No stream is ever missing, and Waybill does not consume from Redis.
    test_a_missing_topic_does_not_block_events_for_other_topics = test_a_removed_topic_is_waited_for = None
    test_bytes_go_from_store_to_store_to_a_webhook_unchanged = None
    test_events_relayed_and_then_consumed_over_tls_are_unchanged = None
    test_consume_drops_duplicates_and_stores_an_unreadable_message_as_a_dead_event = None
    test_consume_acknowledges_only_what_is_committed = None
    test_relay_and_consumer_reconnect_after_a_broker_crash_and_miss_no_event = None

    def check_native(self, message: Message) -> None:
        self.assertEqual(message.headers["ce_aggregateid"], "1")

    def configure(self, name: str, value: str | int) -> None:
        self.addCleanup(self.peer.call, "CONFIG SET", name, self.peer.call("CONFIG GET", name)[name])
        self.peer.call("CONFIG SET", name, value)

    def another_server(self, in_cluster: bool = False) -> redis_peer.Redis:
        peer = redis_peer.Redis(self.peer.folder.with_name(f"other-{len(os.listdir(self.peer.folder.parent))}"))
        peer.folder.mkdir()
        (peer.folder / "kind").write_text(peer.kind)
        if in_cluster:
            (peer.folder / "cluster").touch()
        self.addCleanup(peer.stop)
        peer.start()
        return peer

    def connected_relay(self, **options: str | int) -> subprocess.Popen:
        self.put([0])
        relay = self.relay(**options)
        self.stage.wait_for_delivery()
        return relay

    def is_waited_for(self, pattern: str, cure: Callable[[], object]) -> None:
        self.put(range(30))
        relay = self.relay()
        self.says(pattern)
        cure()
        self.finish(relay)
        self.audit()

    def put_with_a_huge_one(self) -> None:
        """It exceeds the sockets' buffers, so that Redis hangs up while it is being written."""
        events = [event(number, number, topic=self.topic) for number in range(20)]
        events[10]["event_payload"] = "x" * 12_000_000
        self.stage.waybill("put", stdin="\n".join(map(json.dumps, events)), store="sqlite:events.db?max_payload=16MiB")

    def only_the_huge_one_dies(self, relay: subprocess.Popen, limit: str) -> None:
        self.stage.wait(lambda: self.stage.count("publish_status = ?", FAILED))
        self.finish(relay, but=1)
        self.assertEqual(self.stage.rows("event_no, next_retry_time", "fail_reason LIKE ?", f"%too large%{limit}"),
                         [("E10", None)])
        self.audit(may_repeat=True)

    def test_an_oversized_event_becomes_dead_and_the_other_events_are_delivered(self) -> None:
        self.configure("client-query-buffer-limit", "1mb")
        super().test_an_oversized_event_becomes_dead_and_the_other_events_are_delivered()

    def test_only_the_event_above_the_string_size_limit_becomes_dead(self) -> None:
        self.configure("proto-max-bulk-len", "1mb")
        self.put_with_a_huge_one()
        self.only_the_huge_one_dies(self.relay(), "proto-max-bulk-len")

    if "WAYBILL_EMBEDDED_RELAY" in os.environ:  # Only a build with all stores has this program.
        def test_the_library_raises_no_sigpipe_when_redis_hangs_up(self) -> None:
            self.configure("proto-max-bulk-len", "1mb")
            for options in ({}, self.peer.secure()):
                self.stage = self.new_stage()
                self.put_with_a_huge_one()
                host = self.stage.start(os.environ["WAYBILL_EMBEDDED_RELAY"], "store=sqlite:events.db",
                                        "to=" + self.peer.url(self.topic, **PATIENT, **options))
                self.only_the_huge_one_dies(host, "proto-max-bulk-len")

    def test_any_bytes_arrive_over_mutual_tls(self) -> None:
        self.configure("tls-auth-clients", "yes")
        body, folder = b"\r\n+OK\r\n" + bytes(range(256)) * 2500, self.peer.folder
        self.put([1], event_payload={"waybill:datacontenttype": "a/b", "data_base64": base64.b64encode(body).decode()})
        url = self.peer.url(self.topic, host=self.peer.secure()["host"], ca_file=folder / "ca.pem", **PATIENT,
                            client_cert_file=folder / "client.pem", client_key_file=folder / "client-key.pem")
        self.finish(self.stage.deliver(url.replace("redis:", "rediss:")))
        self.assertTrue([(one.content_type, one.body) for one in self.peer.read(self.topic)] == [("a/b", body)])

    def test_a_header_named_data_does_not_replace_the_payload(self) -> None:
        self.put([1], event_headers={"data": "other"})
        self.finish(self.relay())
        with self.peer.client() as client:
            client.set_response_callback("XRANGE", lambda entries, **_: entries[0][1])  # A dict would hide it.
            self.assertEqual(client.xrange(self.topic)[::2].count(b"data"), 1)
        self.audit()

    def test_a_password_needs_no_user(self) -> None:
        self.configure("requirepass", "sesame")
        self.is_refused("needs a password")
        self.finish(self.relay(login=":sesame"))
        self.put(range(100, 103))
        self.finish(self.relay(login="sesame"))
        self.audit()

    def test_a_user_needs_only_xadd_and_a_refused_stream_does_not_block_other_streams(self) -> None:
        self.peer.call("ACL SETUSER", "least", "on", ">least", "+xadd", f"~{self.topic}", "~taken")
        self.peer.call("SET", "taken", "a string")
        self.put([0], aggregates=10, topic="taken")
        self.put([1], aggregates=10, topic="forbidden")
        self.put(range(2, 30), aggregates=10)
        relay = self.relay(login="least:least")
        self.says("stream 'taken': WRONGTYPE")
        self.says("stream 'forbidden': NOPERM")
        self.stage.wait_for_delivery(but=6)
        early = self.peer.read(self.topic)
        self.assertEqual({one.headers["ce_aggregateid"] for one in early}, set("23456789"))
        self.peer.call("DEL", "taken")
        self.peer.call("ACL SETUSER", "least", "~forbidden")
        self.finish(relay)
        self.audit([*early, *self.peer.read("taken"), *self.peer.read("forbidden")])

    def test_the_db_option_selects_the_database_and_a_number_as_the_url_path_is_refused(self) -> None:
        self.assertIn("STREAM?db=3", self.stage.waybill("relay", "--to", self.peer.url("3"), status=2).stderr)
        self.is_refused("DB index is out of range", db=99)
        self.finish(self.relay(db=3))
        self.assertEqual([len(self.peer.read(self.topic, db)) for db in (0, 3)], [0, 3])

    def test_consume_refuses_redis_as_a_source(self) -> None:
        self.assertIn("only a destination", self.consume(self.stage, status=2).stderr)

    def test_maxlen_trims_the_stream_and_keeps_the_newest_entries(self) -> None:
        self.put(range(300), aggregates=300)
        self.finish(self.relay(maxlen=50))
        kept = [one.headers["ce_id"] for one in self.peer.read(self.topic)]
        self.assertLess(len(kept), 150)
        self.assertEqual(kept[-50:], [f"E{number}" for number in range(250, 300)])

    def test_the_relay_reconnects_after_a_redis_crash_and_delivers_every_event(self) -> None:
        self.put(range(500))
        relay = self.relay("--batch", "20")
        self.stage.crash_after("E20", self.peer)
        try:
            self.put(range(500, 510))
            self.says(f"Redis at 127.0.0.1:{self.peer.port}: ")
        finally:
            self.peer.start()
        self.finish(relay)
        self.audit(may_repeat=True)

    def test_redis_running_out_of_memory_within_a_batch_causes_no_reordering_or_duplicate(self) -> None:
        self.peer = self.another_server()
        self.configure("maxmemory", self.peer.call("INFO")["used_memory"] + 1_000_000)
        self.put(range(600), aggregates=50, event_payload="x" * 5000)
        relay = self.relay("--batch", "600")
        self.says("OOM command not allowed")
        self.stage.wait(lambda: self.stage.count("publish_status = ?", SUCCEEDED))
        self.peer.call("CONFIG SET", "maxmemory", 0)
        self.finish(relay)
        self.audit()

    def test_a_server_that_cannot_save_is_waited_for(self) -> None:
        self.peer = self.another_server()
        (self.peer.folder / "data/dump.rdb").mkdir()
        self.configure("save", "3600 1")
        self.peer.call("BGSAVE")
        self.stage.wait(lambda: self.peer.call("INFO")["rdb_last_bgsave_status"] == "err")
        self.is_waited_for("MISCONF", lambda: self.peer.call("CONFIG SET", "save", ""))

    def test_a_server_that_loads_its_data_is_waited_for(self) -> None:
        self.peer = self.another_server()
        self.peer.call("DEBUG", "POPULATE", 200_000)
        self.configure("loading-process-events-interval-bytes", 1024)
        self.configure("key-load-delay", 2000)
        self.enterContext(self.peer.client()).connection_pool.get_connection("DEBUG").send_command("DEBUG", "RELOAD")
        self.stage.wait(lambda: self.peer.call("INFO")["loading"])
        self.is_waited_for("LOADING", lambda: self.peer.call("CONFIG SET", "key-load-delay", 0))

    def test_the_new_primary_is_found_after_a_failover(self) -> None:
        old, self.peer = self.another_server(), self.another_server()
        self.peer.call("REPLICAOF", "127.0.0.1", old.port)
        relay = self.connected_relay(host=f"127.0.0.1:{self.peer.port},127.0.0.1:{old.port}", replicas=1)
        old.call("FAILOVER")
        self.stage.wait(lambda: old.call("INFO")["role"] == "slave")
        self.put(range(1, 30))
        self.finish(relay)
        self.assertIn("errorstat_READONLY", old.call("INFO"))
        self.audit(may_repeat=True)

    def test_nothing_is_delivered_until_the_replica_has_it(self) -> None:
        self.peer, replica = self.another_server(), self.another_server()
        replica.call("REPLICAOF", "127.0.0.1", self.peer.port)
        relay = self.connected_relay(replicas=1, timeout="2s", connect_timeout="2s")
        os.kill(replica.number("pid"), signal.SIGSTOP)
        try:
            before = self.peer.call("XLEN", self.topic)
            self.put(range(1, 30))
            self.stage.wait(lambda: self.peer.call("XLEN", self.topic) > before)
            self.says("only 0 of 1 replicas")
            self.assertEqual(self.stage.count("publish_status = ?", SUCCEEDED), 1)
        finally:
            os.kill(replica.number("pid"), signal.SIGCONT)
        self.finish(relay)
        replica.call("REPLICAOF", "NO", "ONE")
        self.peer = replica
        self.audit(may_repeat=True)

    def test_the_default_of_all_replicas_delivers_without_replicas_and_with_only_the_xadd_right(self) -> None:
        self.peer.call("ACL SETUSER", "writer", "on", "nopass", "+xadd", f"~{self.topic}")
        for number, login in enumerate(("", "writer")):
            self.put([number])
            self.finish(self.relay(login=login))
        self.audit()

    def test_nothing_goes_to_a_primary_whose_replica_was_promoted(self) -> None:
        old, self.peer = self.another_server(), self.another_server()
        self.peer.call("REPLICAOF", "127.0.0.1", old.port)
        self.stage.wait(lambda: old.call("INFO").get("slave0", {}).get("state") == "online")
        relay = self.connected_relay(host=f"127.0.0.1:{old.port},127.0.0.1:{self.peer.port}", timeout="2s")
        self.peer.call("REPLICAOF", "NO", "ONE")
        self.put(range(1, 30))
        self.finish(relay)
        self.audit(may_repeat=True)

    def test_nothing_is_written_to_the_stream_while_required_replicas_are_missing(self) -> None:
        self.is_refused("only 0 of 1 replicas", replicas=1, connect_timeout="1s")
        self.assertEqual(self.peer.read(self.topic), [])

    def test_a_moved_reply_from_the_wrong_cluster_node_is_reported_and_uses_up_no_attempt(self) -> None:
        self.peer, other = self.another_server(in_cluster=True), self.another_server(in_cluster=True)
        self.peer.call("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        other.call("CLUSTER", "MEET", "127.0.0.1", self.peer.port, self.peer.port + 2)
        self.stage.wait(lambda: b"cluster_state:ok" in other.call("CLUSTER", "INFO"))
        self.is_refused(rf"MOVED \d+ 127.0.0.1:{self.peer.port}", host=f"127.0.0.1:{other.port}")
        self.finish(self.relay())
        self.audit()


if __name__ == "__main__":
    unittest.main()
