"""Patterns, routes and groups: the command and the API beside a model, on each kind of store."""

import contextlib
import email.utils
import fnmatch
import json
import random
import sqlite3
import string
import unittest
import uuid

from tests.command.serve import server
from tests.command.serve.world import World, event

TOPICS = ["order.paid", "Order.Placed", "order_x", "100%", "a*b", "a\\b", "größe.ü", "other"]
PATTERNS = ["order.", "ORDER", "*.p?id", "order_", "%", "100%", "a\\", "gr??e.?", "other, 100", "*", "*d", "order.pl…"]


def is_like(patterns, text):
    globs = [one.strip().lower().replace("…", "*") for one in patterns.split(",")]
    return any(fnmatch.fnmatchcase(text.lower(), one if {*one} & {*"*?"} else one + "*") for one in globs)


class SearchTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.store = "sqlite:events.db"

    def verb(self, *words, **more):
        return self.world.waybill(*words, store=self.store, **more)

    def lines(self, *words):
        return [json.loads(line) for line in self.verb(*words, "--json").stdout.splitlines()]

    def sql(self, text, rows=((),)):
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db")) as db, db:
            db.executemany(text, rows) if "?" in text else db.executescript(text)

    def make_dead(self, reasons):
        self.sql("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
                 "publish_channel, event_payload, publish_status, fail_reason, last_publish_time) "
                 "VALUES ('E' || ?1, 'A', ?1, 'T', 's', 'MQ', '{}', 3, ?2, ?1 * 1000000)", list(enumerate(reasons)))

    def paged(self, **query):
        page = self.world.get("events", limit=4, **query)
        rest = self.paged(**{**query, "after": page["next"]}) if page["next"] else []
        return [one["event_no"] for one in page["events"]] + rest

    def check_store(self):
        events = [event(at, at, topic=topic, event_type=f"T{at // 8}", max_retry_count=1)
                  for at, topic in enumerate(TOPICS * 2)]
        self.verb("init")
        self.verb("put", stdin="\n".join(map(json.dumps, events)))
        self.verb("relay", "--to", "order.*=exec:false", "--to", "o*=exec:false", "--drain", status=None)
        serving = server.Server(self.world, store=self.store)
        self.world.port = serving.port
        for pattern in PATTERNS:
            wanted = [one["event_no"] for one in events if is_like(pattern, one["topic"])]
            self.assertEqual(self.paged(topic_like=pattern), wanted, pattern)
            self.assertEqual(self.paged(topic_like=pattern, newest="true"), wanted[::-1], pattern)
        self.assertEqual((self.paged(topic="a*b"), self.paged(topic="order.*")), (["E4", "E12"], []))
        self.assertEqual(self.paged(route="o*"), ["E2", "E7", "E10", "E15"])  # the first route that matches
        self.assertEqual(self.paged(route="none"), self.paged(status="waiting"))
        self.assertEqual(self.paged(search="STATUS 1", destination_like="mq:order.paid"), ["E0", "E8"])
        self.assertEqual(self.world.get("suggestions", status="dead")["topic"], ["order.paid", "order_x", "other"])
        self.assertEqual([one["count"] for one in self.world.get("groups")["groups"]], [2, 2, 1, 1])
        groups = self.lines("list", "--group-by", "Reason,destination")
        self.assertEqual(groups, self.world.get("groups", by="destination,reason")["groups"])
        chosen = groups[0]["group"]
        self.assertEqual(self.world.post("cancel", {"filter": {"group": chosen, "status": "pending"}})["changed"], 0)
        self.assertEqual(self.world.post("cancel", {"filter": {"status": "succeeded"}})["changed"], 0)
        self.assertEqual(self.lines("retry", "--group", chosen, "--batch", "3")[0]["requeued"], 4)
        self.assertEqual(self.paged(status="dead"), ["E0", "E8"])
        server.stop(serving.process)

    def test_searching_events_works_on_sqlite(self):
        self.check_store()

    def test_searching_events_works_on_mysql(self):
        for url in server.mysql_servers():
            with self.subTest(url), server.Shop(url, "search") as shop:
                self.store = shop.url
                self.check_store()

    def test_rows_of_an_adopted_table_that_no_relay_has_seen_are_found_and_changed(self):
        self.sql("CREATE TABLE mine (k TEXT PRIMARY KEY, what TEXT, body TEXT, state TEXT);"
                 "INSERT INTO mine VALUES ('a', 'PAID', '1', 'N'), ('b', 'SENT', '1', 'N'), ('c', 'PACKED', '1', 'N')")
        (self.world.folder / "mine.toml").write_text(
            '[table]\nname = "mine"\n[table.columns]\nevent_type = "what"\nevent_payload = "body"\n'
            'publish_status = "state"\n[table.status]\npending = "N"\nsucceeded = "Y"\n'
            '[[route]]\nto = "exec:false"\n')
        mine = ("--config", "mine.toml")
        self.verb("init", *mine)
        self.assertEqual(self.lines("cancel", *mine, "--type-like", "pa")[0]["cancelled"], 2)
        left = self.lines("list", *mine, "--status", "waiting", "--search", "mine:")
        self.assertEqual([one["event_type"] for one in left], ["SENT"])

    def test_reasons_that_differ_only_in_ids_and_times_are_one_group(self):
        chance = random.Random(21)
        forms = ["HTTP 500: request {uuid} failed at {iso}", "HTTP 502: request {uuid} failed at {iso}",
                 'HTTP 422: {{"code":17,"requestId":"{letters}"}}', 'HTTP 422: {{"code":18,"requestId":"{letters}"}}',
                 "sh ended with status 1: order {n} of {letters}@example.com", "sh ended with status 2: order {n}",
                 "sh ended with status 1: order {n}", "locked until {date}", "ERROR {iso} 10.0.0.{n}:{n} took {n}ms",
                 "no items [{list}]", "订单{n}不存在", "订单{n}已关闭", "KeyError: 'tax'", "KeyError: 'sum'",
                 "invalid: 'a'", "invalid: 'b'", "trace {hex}", ""]

        def filled(form):
            n = chance.randrange(10 ** chance.randint(1, 9))
            return form.format(n=n, uuid=uuid.UUID(int=chance.getrandbits(128)), hex=f"{chance.getrandbits(32):08x}",
                               iso=f"2026-12-{n % 28 + 1:02}T10:{n % 60:02}:00.{n}+01:00",
                               letters="".join(chance.choices(string.ascii_letters, k=9)),
                               date=email.utils.formatdate(n, usegmt=True), list=", ".join(str(n)))

        self.make_dead(map(filled, forms * 20))
        groups = self.lines("list", "--group-by", "reason")
        self.assertEqual([one["count"] for one in groups], [20] * len(forms), [one["reason"] for one in groups])
        first = min(groups, key=lambda one: one["first"])
        self.assertEqual(first["reason"]["values"], ["HTTP 500: request * failed at *"])
        self.assertEqual((first["first"][:19], first["last"][:19]), ("1970-01-01T00:00:00", "1970-01-01T00:05:42"))
        self.assertEqual(len(self.lines("list", "--reason-like", first["reason"]["values"][0])), 20)

    def test_group_by_reason_counts_the_largest_group_exactly_even_after_thousands_of_small_groups(self):
        letters = str.maketrans(string.digits, "ghijklmnop")
        self.make_dead("late" if at >= 2500 and at % 100 == 0 else str(at).translate(letters) for at in range(5000))
        done = self.verb("list", "--group-by", "reason", "--limit", "1")
        self.assertRegex(done.stdout, r" 25 +dead .* late\n")
        self.assertIn("4975", done.stderr)

    def test_cancel_with_a_mistaken_filter_explains_the_mistake_and_cancels_nothing(self):
        self.world.put([event(1, topic="order.paid")])
        for flag, text, told in [("--topic-like", "x,", "is empty"), ("--search", " ", "is empty"),
                                 ("--route", "none", "no relay has run"), ("--group", "?", "not the id")]:
            self.assertIn(told, self.verb("cancel", flag, text, status=2).stderr)
        self.assertIn("--topic-like", self.verb("cancel", "--topic", "order.*").stderr)
        self.assertEqual(self.world.stats()["backlog"], 1)


if __name__ == "__main__":
    unittest.main()
