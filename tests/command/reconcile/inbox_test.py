"""A store against an inbox in a database that has nothing else, read by an account that may only SELECT."""

import os
import unittest

from tests.command.reconcile.outbox import WithOutbox, drain, hours_ago
from tests.support.testkit import Receiver, changed, kind_of, sql, unique_name, waybill

FOREVER = ("--kept-for", "forever")


class Cases(WithOutbox):
    server = ""  # Without one, databases are SQLite files.
    time_type = "INTEGER"
    table_options = ""

    def setUp(self) -> None:
        super().setUp()
        self.store = self.shop = self.new_database()
        self.inbox = self.new_database()
        sql(self.inbox, "CREATE TABLE biz_event_inbox (consumer VARCHAR(64), event_no VARCHAR(64), "
                        f"consume_time {self.time_type}, PRIMARY KEY (consumer, event_no)) {self.table_options}")
        self.other_side = ["--against", self.reader_of_inbox(), "--consumer", "billing"]

    def new_database(self) -> str:
        name = unique_name()
        if not self.server:
            return f"sqlite:{self.folder}/{name}.db"
        sql(self.server, f"CREATE DATABASE {name}")
        self.addCleanup(sql, self.server, f"DROP DATABASE {name}")
        return changed(self.server, database=name)

    def reader_of_inbox(self) -> str:
        return self.inbox

    def time(self, age: float) -> str:
        return str(int(hours_ago(age).timestamp() * 1e6))

    def init(self, query: str = "", *words: str) -> None:
        self.store = self.shop + query
        waybill("init", self.store, *words)

    def handle(self, *numbers: str, age: float = 0, consumer: str = "billing") -> None:
        rows = ", ".join(f"('{consumer}', '{number}', {self.time(age)})" for number in numbers)
        sql(self.inbox, f"INSERT INTO biz_event_inbox VALUES {rows}")

    def test_just_the_missing_events_are_sent_again_in_their_order(self) -> None:
        self.init()
        self.put("Z", "订单 1", "B", "A", "cancelled")
        waybill("cancel", self.store, "cancelled")
        drain(self.store)
        self.handle("订单 1", "B", "foreign")
        self.handle("Z", consumer="mail")
        self.expect("complete", [], *FOREVER, "--send-again", grace="1h", arrived=2, too_recent=2)
        self.expect("missing", ["Z", "A"], *FOREVER, arrived=2)
        self.expect("missing", ["Z"], *FOREVER, "--send-again", "--limit", "1", arrived=2, missing=2, sent_again=2)
        self.expect("complete", [], arrived=2, undelivered=2)
        self.assertEqual(drain(self.store), ["Z", "A"])
        self.handle("Z", "A")
        self.expect("complete", [], arrived=4)
        self.assertIn("did you mean 'billing'", self.refusal(*self.other_side[:3], "biling", "--send-again"))

    def test_events_that_a_purged_inbox_may_have_handled_are_not_sent_again(self) -> None:
        self.init()
        self.put("forgotten", age=72)  # Its last delivery is recent, but it may have had an earlier one.
        self.put("kept", "near the edge", age=23.99)
        self.put("dropped", age=2)
        drain(self.store)
        self.handle("kept", age=24)
        self.handle("forgotten", age=100, consumer="mail")
        self.expect("missing", ["near the edge", "dropped"], "--kept-for", "2d", arrived=1, too_old=1)
        self.expect("inconclusive", [], "--kept-for", "1h", arrived=1, too_old=3)
        notes = self.expect("missing", ["dropped"], "--send-again", arrived=1, too_old=2, sent_again=1)
        self.assertIn("may have deleted rows", notes)
        self.assertEqual(drain(self.store), ["dropped"])

    def archive_and_purge(self) -> None:
        self.put("old", age=30)
        self.put("A1", "A2", age=2)
        self.put("other", event_type="SHIPPED")
        drain(self.store)
        waybill("archive", self.store, "--older-than", "0s")
        self.put("live")
        drain(self.store)
        self.handle("A1", "live", "late")
        chosen = ("--type", "PAID", "--since", "3h", *FOREVER)
        self.expect("complete", [], *chosen, grace="1h", arrived=2, too_recent=1)
        self.assertIn("archive", self.expect("missing", ["A2"], *chosen, "--send-again", arrived=2))
        waybill("purge", self.store, "--older-than", "0s")
        after_purge = hours_ago(0).isoformat()
        self.put("late")
        drain(self.store)
        self.assertIn("purged 5 events", self.expect("complete", [], arrived=1, purged=5))
        if "table=" not in self.store:
            self.expect("inconclusive", [], *chosen, arrived=1, purged=5)
            self.assertEqual(self.expect("complete", [], "--since", after_purge, arrived=1, purged=5), "")

    def test_the_archive_is_compared_and_a_purge_is_reported(self) -> None:
        self.init()
        self.archive_and_purge()

    def test_the_job_queues_archive_is_compared_too(self) -> None:
        self.init("?table=biz_message_event")
        self.archive_and_purge()

    def existing_table(self, key_type: str) -> None:
        sql(self.shop, f"CREATE TABLE sent (id {key_type} PRIMARY KEY, ref VARCHAR(20), body TEXT, state VARCHAR(9))")
        sql(self.shop, "INSERT INTO sent VALUES ('1', 'E1', '{}', 'DONE'), ('2', 'E2', '{}', 'DONE'), "
                       "('3', 'E3', '{}', 'NEW')")
        config = self.folder / "waybill.toml"
        config.write_text('[table]\nname = "sent"\n[table.columns]\nevent_no = "ref"\nevent_payload = "body"\n'
                          'publish_status = "state"\n[table.status]\npending = "NEW"\nsucceeded = "DONE"\n')
        self.init("", "-c", str(config))
        self.other_side += ["-c", str(config)]
        self.handle("E1")
        self.expect("inconclusive", [], arrived=1, too_old=1, undelivered=1)
        self.expect("missing", ["E2", "E3"], *FOREVER, "--include-undelivered", arrived=1)
        self.assertEqual(drain(self.store, "-c", str(config)), ["E3"])
        self.expect("missing", ["E2"], *FOREVER, grace="1h", arrived=1, too_recent=1)
        self.assertIn("back to pending", self.expect("missing", ["E2", "E3"], *FOREVER, "--send-again", arrived=1))

    def test_rows_of_an_existing_table_that_another_poller_has_sent_are_compared(self) -> None:
        self.existing_table("BIGINT")

    def test_rows_with_text_keys_are_compared_even_if_no_relay_has_seen_them(self) -> None:
        self.existing_table("VARCHAR(36)")

    def test_a_subscriptions_deliveries_are_compared_and_sent_again_separately(self) -> None:
        self.init()
        receiver = self.enterContext(Receiver())
        self.put("earlier")
        waybill("subscriptions", self.store, "add", "hook", "--to", receiver.url, "--type", "PAID")
        self.put("E1", "E2", age=5)
        self.put("unwanted", event_type="SHIPPED")
        self.handle("E1")
        self.other_side += ["--subscription", "hook", *FOREVER]
        self.expect("inconclusive", [], undelivered=2)
        drain(self.store, "--allow-destination", receiver.url)
        self.expect("complete", [], grace="1h", arrived=1, too_recent=1)
        self.expect("missing", ["E2"], "--send-again", arrived=1, sent_again=1)
        self.assertEqual(drain(self.store, "--allow-destination", receiver.url), [])
        self.assertEqual(sorted(one.headers["ce-id"] for one in receiver.requests), ["E1", "E2", "E2"])
        waybill("archive", self.store, "--older-than", "0s")
        self.expect("inconclusive", [], arrived=1, too_old=2)


class Sqlite(Cases):
    def test_route_and_topic_options_select_the_events_to_compare(self) -> None:
        self.init()
        self.put("E1", "E2", topic="order.paid")
        self.put("U1", topic="user.new")
        waybill("relay", self.store, "--to", "order.*=stdout:", "--to", "stdout:?format=payload", "--drain")
        self.handle("E1")
        self.expect("missing", ["E2"], *FOREVER, "--route", "order.*", arrived=1)
        self.assertIn("none has arrived", self.expect("missing", ["U1"], *FOREVER, "--topic-like", "user"))
        self.assertIn("no event matches", self.expect("inconclusive", [], "--topic", "oder.paid"))
        self.expect("inconclusive", [], "--event-no", "E2", grace="1h", too_recent=1)

    def test_events_that_may_be_meant_for_other_receivers_are_not_reported_missing_or_resent(self) -> None:
        self.init()
        self.put("E1", "E2", topic="order")
        self.put("other type", topic="order", event_type="SHIPPED")
        self.put("other route", topic="mail")
        routes = ("--to", "mail=stdout:?format=payload")
        waybill("relay", self.store, *routes, "--to", "stdout:", "--drain")
        self.handle("E1")
        self.expect("missing", ["E2", "other type"], *FOREVER, "--topic", "order", arrived=1)
        self.expect("missing", ["E2"], *FOREVER, "--type", "PAID", arrived=1, uncertain=1)
        notes = self.expect("missing", ["E2"], *FOREVER, "--send-again", arrived=1, uncertain=2, sent_again=1)
        self.assertIn("such as PAID in mail, SHIPPED in order; select", notes)
        self.assertEqual(drain(self.store, *routes), ["E2"])
        self.handle("E2")
        self.expect("inconclusive", [], *FOREVER, arrived=2, uncertain=2)

    def test_nothing_is_sent_again_for_an_inbox_that_has_none_of_the_events(self) -> None:
        self.init()
        self.put("E1", "E2")
        drain(self.store)
        self.handle("foreign")
        self.expect("inconclusive", [], *FOREVER, "--send-again", uncertain=2)
        self.assertIn("send --again", self.expect("missing", ["E1", "E2"], *FOREVER, "--send-again", "--type", "PAID"))
        self.expect("missing", ["E2"], *FOREVER, "--send-again", "--event-no", "E2", sent_again=1)

    def test_a_missing_event_that_may_belong_to_a_subscription_is_not_resent_on_the_route(self) -> None:
        self.init()
        waybill("subscriptions", self.store, "add", "hook", "--to", "http://127.0.0.1:1/")
        self.put("E1", "E2")
        sql(self.shop, "UPDATE biz_outbox_event SET publish_status = 2")
        self.handle("E1")
        self.assertIn("--subscription", self.expect("inconclusive", [], *FOREVER, "--send-again", arrived=1,
                                                    uncertain=1))

    def test_inbox_times_in_unix_seconds_are_not_misread_as_dates_in_1970(self) -> None:
        self.init()
        self.put("E1", "E2", age=5)
        drain(self.store)
        sql(self.inbox, "INSERT INTO biz_event_inbox VALUES ('billing', 'E1', strftime('%s'))")
        self.expect("inconclusive", [], "--send-again", arrived=1, too_old=1)

    def test_more_missing_events_than_fit_in_memory_are_sorted_in_a_temporary_file(self) -> None:
        self.init()
        numbers = [f"E{number}" for number in range(12_000)]
        self.put(*numbers)
        sql(self.shop, "UPDATE biz_outbox_event SET publish_status = 2")
        self.handle(numbers.pop())
        self.assertIn("TMPDIR", self.refusal(*self.other_side, status=1,
                                             env=os.environ | {"TMPDIR": str(self.folder / "absent")}))
        self.expect("missing", numbers, *FOREVER, "--limit", "0", "--send-again", arrived=1, sent_again=len(numbers))

    def test_missing_or_conflicting_options_and_an_absent_inbox_are_refused_with_the_cause(self) -> None:
        self.init()
        self.handle("E1")
        absent = self.folder / "absent.db"
        self.assertIn("--consumer", self.refusal())
        self.assertIn("it is empty", self.refusal("--consumer", "billing"))
        self.assertIn("no table", self.refusal("--consumer", "billing", "--against", f"sqlite:{absent}"))
        self.assertFalse(absent.exists())
        self.assertIn("forever", self.refusal(*self.other_side, "--kept-for", "long"))
        self.assertIn("only delivered", self.refusal(*self.other_side, "--send-again", "--include-undelivered"))


class Postgres(Cases):
    time_type = "timestamptz"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = os.environ["WAYBILL_TEST_POSTGRES"].split()[0]

    def time(self, age: float) -> str:
        return f"'{hours_ago(age).isoformat()}'"

    def reader_of_inbox(self) -> str:
        name = unique_name()
        sql(self.inbox, f"CREATE ROLE {name} LOGIN PASSWORD 'secret'; GRANT SELECT ON biz_event_inbox TO {name}")
        self.addCleanup(sql, self.inbox, f"DROP OWNED BY {name}; DROP ROLE {name}")
        return changed(self.inbox, user=f"{name}:secret")


class Mariadb(Cases):
    time_type = "DATETIME(6)"
    table_options = "CHARSET=utf8mb4"

    @classmethod
    def setUpClass(cls) -> None:
        cls.server = {kind_of(url): url for url in os.environ["WAYBILL_TEST_MYSQL"].split()}[cls.__name__.lower()]

    def time(self, age: float) -> str:
        return f"'{hours_ago(age):%F %T.%f}'"

    def reader_of_inbox(self) -> str:
        name = unique_name()
        sql(self.inbox, f"CREATE USER {name} IDENTIFIED BY 'secret'")
        self.addCleanup(sql, self.server, f"DROP USER {name}")
        sql(self.inbox, f"GRANT SELECT ON biz_event_inbox TO {name}")
        return changed(self.inbox, user=f"{name}:secret")

    def test_an_outbox_in_a_local_time_zone_is_compared_correctly(self) -> None:
        self.init("?time_zone=%2B08:00")
        self.archive_and_purge()

    def test_a_job_queue_in_a_local_time_zone_is_compared_correctly(self) -> None:
        self.init("?time_zone=-05:00&table=biz_message_event")
        self.archive_and_purge()

    def test_explicit_ids_and_local_times_are_compared_correctly_with_an_inbox_in_utc(self) -> None:
        self.init("?time_zone=%2B08:00")
        for key, number, age in [(2**60, "forgotten", 4), (2**62, "kept", 3), (2**63 + 5, "dropped", 2)]:
            sql(self.shop, "INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, "
                           "event_source, publish_channel, event_payload, create_time) "
                           f"VALUES ({key}, '{number}', 'O', '1', 'PAID', 'shop', 'MQ', '1', {self.time(age - 8)})")
        drain(self.store)
        self.inbox, self.other_side = self.shop, ["--consumer", "billing"]
        self.handle("kept", age=3)
        self.expect("missing", ["dropped"], "--send-again", arrived=1, too_old=1, sent_again=1)


class Mysql9(Mariadb):
    pass


if __name__ == "__main__":
    unittest.main(defaultTest=["Sqlite", "Postgres", "Mariadb", "Mysql9"])
