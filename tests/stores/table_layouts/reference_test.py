"""reference_test.py mariadb|mysql9 [Case.test_...]: the reference schema's tables, made by their own statements.

The server is at +08:00, and the application writes NOW() and Snowflake ids of its own.
"""

import itertools
import json
import re
import subprocess
import sys
import threading
import time
import unittest
import uuid
from contextlib import ExitStack
from datetime import datetime

from tests import ROOT
from tests.stores.table_layouts.application import InDatabase, shared_server
from tests.support.testkit import (LOG_OPTIONS, NO_SYNC_OPTIONS, TOOLS, WAYBILL, Receiver, Server, Session, eventually,
                                   new_folder, run)

STATEMENTS = {name: text for folder in ("mysql", "adopted") for name, text in re.findall(
    r'string_view k(\w+) = R"\((.*?)\)";',
    (ROOT / "tests/stores" / folder / "seed_statements.hpp").read_text(), re.DOTALL)}
# The reference describes this table by its entity alone.
STATEMENTS["DomainTable"] = """CREATE TABLE domain_event_outbox (event_id VARCHAR(36) PRIMARY KEY,
    aggregate_type VARCHAR(64) NOT NULL, aggregate_id VARCHAR(64) NOT NULL, event_name VARCHAR(128) NOT NULL,
    payload TEXT NOT NULL, status TINYINT NOT NULL DEFAULT 0, create_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP,
    KEY idx_status (status, create_time))"""
DEFINITIONS = {"biz_outbox_event": ("OutboxTable", "OutboxIndexes"),
               "biz_message_event": ("MessageTable", "MessageIndexes"),
               "outbox": ("LocalMessageTable",), "domain_event_outbox": ("DomainTable",)}
STATUS = {"biz_outbox_event": "publish_status", "biz_message_event": "event_status"}
READ_BROKER = """import json, sys
from tests.integration.brokers.nats_peer import Nats
print(json.dumps([[one.headers["ce-time"], json.loads(one.body)] for one in Nats(sys.argv[1]).read(sys.argv[2])]))"""
SEQUENCE = itertools.count()


def snowflake(age):
    return (int((time.time() - age) * 1000) - 1288834974657) << 22 | next(SEQUENCE) % 4096


def insert(table, number, aggregate="1", age=0, clock="NOW()", **more):
    """Returns the INSERT that the application made `age` seconds ago. Its payload has the number, and the values of
    `more` are SQL.

    The id is as old as the row, since `doctor` takes consecutive ids whose times lie seconds apart for those of the
    database's counter, and warns.
    """
    written = f"{clock} - INTERVAL {age} SECOND"
    payload = repr(json.dumps({"n": number, "of": aggregate}))
    common = {"id": snowflake(age), "event_no": f"'E{number}'", "event_type": f"'{table}'", "event_source": "'shop'",
              "event_payload": payload, "update_time": written}
    row = {
        "biz_outbox_event": common | {"aggregate_type": "'ORDER'", "aggregate_id": f"'{aggregate}'",
                                      "publish_channel": "'MQ'", "topic": "'order.event'"},
        "biz_message_event": common | {"biz_type": "'ORDER'", "biz_id": f"'{aggregate}'"},
        "outbox": {"business_id": f"'{aggregate}'", "message_type": f"'{table}'", "payload": payload,
                   "update_time": written},
        "domain_event_outbox": {"event_id": f"'{uuid.uuid4()}'", "aggregate_type": "'Order'",
                                "aggregate_id": f"'{aggregate}'", "event_name": f"'{table}'", "payload": payload},
    }[table] | {"create_time": written} | more
    return f"INSERT INTO {table} ({', '.join(row)}) VALUES ({', '.join(map(str, row.values()))})"


class OnReference(InDatabase):
    zone = "time_zone=%2B08:00"  # The application writes NOW(), in the server's zone.

    def store(self, query):
        return super().store("&".join(filter(None, [query, "" if "time_zone" in query else self.zone])))

    def make(self, table, parts=2):
        for name in DEFINITIONS[table][:parts]:
            text = STATEMENTS[name]
            self.sql(text.replace("0900_ai_ci", "uca1400_ai_ci") if self.kind == "mariadb" else text)

    def definition(self, table):
        return re.sub(r" AUTO_INCREMENT=\d+", "", self.sql(f"SHOW CREATE TABLE {table}")[0][1])

    def numbers(self, statement):
        return [row[1] for row in self.sql(STATEMENTS.get(statement, statement))]

    def assert_recent(self, text):
        self.assertAlmostEqual(datetime.fromisoformat(text).timestamp(), time.time(), delta=1200)

    def start_relay(self, *words, query=""):
        relay = subprocess.Popen([WAYBILL, "relay", "--store", self.store(query), "--quiet", *words])
        self.stack.callback(relay.wait)
        self.stack.callback(relay.terminate)
        return relay


class ToABroker(OnReference):
    @classmethod
    def setUpClass(cls):
        stack = cls.enterClassContext(ExitStack())
        cls.broker = new_folder(stack) / "broker"
        stack.callback(run, TOOLS / "broker-server", "kill", cls.broker, status=None)
        cls.address = run(TOOLS / "broker-server", "start", "nats", cls.broker).stdout.strip()

    def check_table(self, table):
        """Of 600 old rows the first 200 were delivered ten days ago, and no relay may delete them. Two relays
        run while 100 new ones are written."""
        self.make(table)
        before, query = self.definition(table), f"table={table}"
        status = STATUS.get(table, "status")
        sent = {"outbox": "'SENT'", "domain_event_outbox": 1}.get(table, 2)
        self.sql("BEGIN")
        for number in range(600):
            done = {status: sent} if number < 200 else {}
            age = 864000 if done else 700 - number
            self.sql(insert(table, number, str(number % 7), age, **done))
        self.sql("COMMIT")

        def write():
            with Session(self.url) as session:
                for number in range(600, 700):
                    # With a random key and whole seconds, nothing orders the rows of one second.
                    session(insert(table, number, str(number if table == "domain_event_outbox" else number % 7)))
                    time.sleep(0.02)

        run(TOOLS / "broker-server", "topic", self.broker, table)
        writer = threading.Thread(target=write)
        writer.start()
        self.stack.callback(writer.join)
        words = ["--to", f"{self.address}/{{event_type}}", "--batch", "40", "--create-tables"]
        self.waybill("relay", *words, "--drain", query=query)
        relays = [self.start_relay(*words, query=query) for _ in range(2)]
        writer.join()
        eventually(lambda: self.value(f"SELECT COUNT(*) FROM {table} WHERE {status} = {sent}") == 700)
        for relay in relays:
            relay.terminate()

        arrived = json.loads(run(TOOLS / "broker-server", "python", "-B", "-c", READ_BROKER, self.broker, table).stdout)
        self.assertEqual(sorted(body["n"] for _, body in arrived), list(range(200, 700)))
        last = {}
        for written, body in arrived:
            self.assert_recent(written)
            self.assertLess(last.get(body["of"], -1), body["n"])
            last[body["of"]] = body["n"]
        if table != "domain_event_outbox":
            self.assertEqual(self.value(f"SELECT COUNT(*) FROM {table} WHERE update_time "
                                        "BETWEEN NOW() - INTERVAL 10 MINUTE AND NOW() + INTERVAL 1 SECOND"), 500)
        if table in STATUS:
            self.waybill("archive", "--older-than", "2h", query=query)
            self.assertEqual(self.value(f"SELECT COUNT(*) FROM {table}_archive"), 200)
            self.waybill("rollup", query=query)
        self.waybill("purge", "--older-than", "2h", query=query)
        self.assertEqual(self.value(f"SELECT COUNT(*) FROM {table}"), 500)
        self.assertEqual(json.loads(self.waybill("stats", "--json", query=query).stdout)["by_status"]["succeeded"], 500)
        self.waybill("check", query=query)
        self.waybill("init", query=query)
        self.assertEqual(list(self.complaints(query)), ["order-index"] if table == "biz_outbox_event" else [])
        self.assertEqual(self.definition(table), before)

    def test_the_applications_biz_outbox_event_table_is_delivered(self):
        self.check_table("biz_outbox_event")

    def test_the_applications_biz_message_event_table_is_delivered(self):
        self.check_table("biz_message_event")

    def test_the_applications_outbox_table_is_delivered(self):
        self.check_table("outbox")

    def test_the_applications_domain_event_outbox_table_is_delivered(self):
        self.check_table("domain_event_outbox")


class AsTheyAre(OnReference):
    table = "biz_outbox_event"

    def test_no_option_of_init_alters_the_applications_tables_or_their_rows(self):
        for table in STATUS:
            self.make(table)
            self.sql(insert(table, 1, next_retry_time="NOW() + INTERVAL 1 HOUR"))
        self.sql("CREATE TABLE biz_outbox_event_archive LIKE biz_outbox_event")
        tables = (*STATUS, "biz_outbox_event_archive")

        def state():
            return [(self.definition(table), self.sql(f"SELECT * FROM {table}")) for table in tables]

        before = state()
        plan = self.waybill("init", "--dry-run").stdout
        self.assertIn("the time zone +08:00", plan)
        self.assertNotRegex(plan, r"of biz_(outbox|message)_event\b")
        for query in ("", "indexes=full", "time_zone=UTC", "time_zone=Asia/Shanghai"):
            self.waybill("init", query=query)
            self.assertEqual(self.waybill("init", "--dry-run", query=query).stdout, "")
            self.assertEqual(state(), before)

    def test_the_script_from_print_sql_does_not_alter_the_applications_table(self):
        self.make(self.table)
        self.sql(insert(self.table, 1))
        before = self.definition(self.table)
        self.sql.each(*self.waybill("init", "--print-sql").stdout.strip().split(";\n\n"))
        (event,) = self.drain()
        self.assert_recent(event["create_time"])
        self.assertEqual(list(self.complaints()), ["order-index"])
        self.assertEqual(self.waybill("init", "--dry-run").stdout, "")
        self.assertEqual(self.definition(self.table), before)

    def test_init_does_not_alter_a_table_that_an_orm_has_made(self):
        self.make(self.table)
        self.sql(f"ALTER TABLE {self.table} MODIFY id BIGINT AUTO_INCREMENT, MODIFY create_time DATETIME(6), "
                 "MODIFY update_time DATETIME(6), MODIFY publish_status INT")
        before = self.definition(self.table)
        for _ in range(2):
            self.waybill("init")
        self.assertEqual(self.definition(self.table), before)
        self.sql(insert(self.table, 1))
        self.assertIn("UPDATE", self.complaints()["null-rows"]["advice"])

    def test_init_does_not_alter_an_applications_table_that_has_replaced_waybills(self):
        self.waybill("init")
        self.sql(f"DROP TABLE {self.table}")
        self.make(self.table)
        before = self.definition(self.table)
        self.sql(insert(self.table, 1))
        self.waybill("init")
        self.assert_recent(self.drain()[0]["create_time"])
        self.assertEqual(self.definition(self.table), before)

    def test_time_zone_utc_is_kept_for_an_applications_table(self):
        self.make(self.table)
        self.zone = ""
        self.waybill("init", status=2)
        self.waybill("init", query="time_zone=UTC")
        self.waybill("init")
        self.sql(insert(self.table, 1, clock="UTC_TIMESTAMP()"))
        self.assert_recent(self.drain()[0]["create_time"])

    def test_every_command_works_on_a_table_without_indexes_and_doctor_suggests_them(self):
        self.make(self.table, parts=1)
        before = self.definition(self.table)
        self.waybill("init")
        for number, way in enumerate(([], ["--order", "aggregate"], ["--write-once"], ["--partitions"])):
            self.sql(insert(self.table, number))
            self.assertEqual([event["event_no"] for event in self.drain(*way)], [f"E{number}"])
        self.assertIn("E2", self.waybill("list", "--aggregate-id", "1").stdout)
        for words in (["stats"], ["show", "E1"], ["rollup"], ["archive", "--older-than", "0s"]):
            self.waybill(*words)
        self.assertEqual(self.definition(self.table), before)
        complaints = self.complaints()
        self.assertEqual(list(complaints), ["keys"])
        self.sql(complaints["keys"]["advice"])
        self.assertEqual(self.complaints(), {})

    def test_put_and_replay_are_refused_on_the_applications_table_until_it_is_converted(self):
        self.make(self.table)
        self.waybill("init")
        event = json.dumps({"event_no": "put", "aggregate_type": "O", "aggregate_id": "1", "event_type": "T",
                            "event_payload": {}})
        self.assertIn("convert=true", self.waybill("put", stdin=event, status=1).stderr)
        replay = f"zmq+pub+ipc://{self.folder}/pub"
        self.assertIn("can't be replayed", self.waybill("relay", "--to", replay, "--drain", status=None).stderr)
        self.sql(insert(self.table, 1))
        self.waybill("init", query="convert=true")
        self.waybill("put", stdin=event)
        events = self.drain()
        self.assertEqual([event["event_no"] for event in events], ["E1", "put"])
        for event in events:
            self.assert_recent(event["create_time"])
        self.sql(f"ALTER TABLE {self.table} MODIFY create_time DATETIME(3), MODIFY update_time DATETIME(3)")
        self.assertIn("changed column create_time", self.waybill("init").stderr)

    def test_the_known_layouts_work_for_tables_with_other_names(self):
        for table in DEFINITIONS:
            self.make(table)
            self.sql(insert(table, 1))
            self.sql(f"RENAME TABLE {table} TO shop_{table}")
        for table in DEFINITIONS:
            self.configure(f'delivery_table = "of_{table}"\nlayout = "{table}"\nname = "shop_{table}"')
            self.waybill("init")
            (event,) = self.drain()
            self.assert_recent(event["create_time"])
            self.assertEqual(self.drain(), [])


class TheirQueries(OnReference):
    def test_a_rejected_event_shows_up_in_the_applications_own_query_for_failures(self):
        receiver = self.enterContext(Receiver())
        receiver.status = 400
        for table in ("outbox", *STATUS):
            self.make(table)
            self.sql(insert(table, 1))
        for table in ("outbox", *STATUS):
            self.waybill("relay", "--to", receiver.url + "?reject_on=400", "--drain", "--create-tables",
                         query=f"table={table}", status=None)
        self.assertEqual(len(receiver.requests), 3)
        self.assertEqual(self.column("SELECT status FROM outbox"), ["FAILED"])
        self.assertEqual((self.numbers("FailedOfTopic"), self.numbers("Retryable")), (["E1"], []))
        for table, status in STATUS.items():
            given_up = f"SELECT id, event_no FROM {table} WHERE {status} = 3 AND retry_count >= max_retry_count"
            self.assertEqual(self.numbers(given_up), ["E1"])
            self.waybill("retry", "E1", query=f"table={table}")
            self.assertEqual(len(self.drain(query=f"table={table}")), 1)

    def test_leases_and_retries_use_the_tables_time_zone_and_are_never_too_short(self):
        table, seen = "biz_outbox_event", []
        self.make(table)
        self.sql(insert(table, 1))
        self.sql(insert(table, 2, next_retry_time="NOW() + INTERVAL 1 HOUR"))

        def fail(_):
            with Session(self.url) as session:
                seen.append(session(STATEMENTS["LeaseRanOut"]))
                seen.append(session(f"SELECT TIMESTAMPDIFF(SECOND, last_publish_time, lock_until), "
                                    f"last_publish_time <= NOW() FROM {table} WHERE publish_status = 1"))
            return 500

        receiver = self.enterContext(Receiver(fail))
        self.start_relay("--to", receiver.url, "--create-tables", "--lease", "600s", "--retry", "30m")
        eventually(lambda: self.numbers("FailedOfTopic"))
        self.assertEqual(seen, [[], [(601, 1)]])
        self.assertEqual((self.numbers("Pending"), self.numbers("Retryable")), (["E2"], []))
        self.assertIn(self.value(f"SELECT TIMESTAMPDIFF(MINUTE, NOW(), next_retry_time) FROM {table} "
                                 "WHERE publish_status = 3"), range(10, 45))

    def test_an_extended_lease_is_never_too_short(self):
        self.make("biz_outbox_event")
        self.sql(insert("biz_outbox_event", 1))
        self.start_relay("--to", "exec:sleep 600", "--create-tables", "--lease", "6s", "--shutdown-deadline", "100ms")
        extended = ("SELECT TIMESTAMPDIFF(SECOND, update_time, lock_until) FROM biz_outbox_event "
                    "WHERE publish_status = 1 AND update_time > last_publish_time")
        self.assertEqual(eventually(lambda: self.column(extended)), [7])


class ByTheLog(OnReference):
    def follow(self, query, to, **how):
        return run(WAYBILL, "relay", "--store", "memory:", "--from", self.store(query), "--to", to, "--drain", **how)

    def test_times_from_the_binlog_are_read_in_the_given_time_zone(self):
        for table in DEFINITIONS:
            self.make(table)
            self.sql(insert(table, 1))
            self.assert_recent(json.loads(self.follow(f"table={table}", "stdout:").stdout)["time"])

    def test_a_layout_works_under_another_table_name_and_refuses_placeholders_it_cannot_fill(self):
        self.make("outbox")
        self.sql(insert("outbox", 1))
        self.sql("RENAME TABLE outbox TO messages")
        receiver, query = self.enterContext(Receiver()), "layout=outbox&table=messages"
        self.assertIn("can deliver no row", self.follow(query, receiver.url + "/{topic}", status=2).stderr)
        self.follow(query, receiver.url + "/{event_type}")
        self.assertEqual([request.path for request in receiver.requests], ["/outbox"])

    def test_the_masstransit_routing_key_is_read_from_both_the_rmq_and_the_rabbitmq_property(self):
        self.sql("""CREATE TABLE OutboxMessage (SequenceNumber BIGINT PRIMARY KEY, MessageId TEXT, OutboxId TEXT,
            InboxMessageId TEXT, DestinationAddress TEXT, Body TEXT, Headers TEXT, Properties TEXT, ContentType TEXT,
            SentTime DATETIME, EnqueueTime DATETIME)""")
        for key, name in enumerate(("RMQ", "RabbitMQ")):
            self.sql(f"INSERT INTO OutboxMessage (SequenceNumber, MessageId, Body, Properties) "
                     f"""VALUES ({key}, '{name}', '{{}}', '{{"{name}-RoutingKey": "eu{key}"}}')""")
        followed = map(json.loads, self.follow("table=masstransit", "stdout:?format=event").stdout.splitlines())
        self.waybill("init", query="table=masstransit")
        for events in (followed, self.drain(query="table=masstransit")):
            self.assertEqual([event["routing_key"] for event in events], ["eu0", "eu1"])


if __name__ == "__main__":
    InDatabase.kind = kind = sys.argv.pop(1)
    shared_server(kind)  # Where tests share no server of this kind, it is not installed.
    with ExitStack() as servers:
        server = Server.of(servers, kind, *NO_SYNC_OPTIONS[kind], *LOG_OPTIONS[kind], "--default-time-zone=+08:00")
        InDatabase.server = server.start().url
        unittest.main()
