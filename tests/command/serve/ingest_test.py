"""POST /api/v1/events: what it takes, what it refuses, and how it says so."""

import contextlib
import json
import sqlite3
import threading
import unittest

from tests.command.serve.server import JSON, Line, Server, Shop, World, event, eventually, mysql_servers

NDJSON = "application/x-ndjson"
CLOUDEVENT = "application/cloudevents+json"
BATCH = "application/cloudevents-batch+json"
TOKENS = {role: f"{role}-0123456789abcdef" for role in ("read", "ingest", "operate")}


def cloudevent(number, **more):
    return {"specversion": "1.0", "id": f"E{number}", "source": "shop", "type": "ORDER_PAID", "subject": "ORDER/1",
            "data": {"number": number}, **more}


class Ingest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def serve(self, *words, **more):
        self.server = Server(self.world, *words, **more)

    def stored(self):
        lines = self.world.waybill("list", "--json", "--limit", "100000").stdout.splitlines()
        return {one["event_no"]: one for one in map(json.loads, lines)}

    def test_every_format_is_taken(self):
        self.serve()
        post = self.server.post
        self.assertEqual(post(event(1)), (201, {"event_no": "E1", "status": "inserted"}))
        self.assertEqual(post(event(2), "Application/JSON; charset=utf-8")[0], 201)
        self.assertEqual(post([event(3), event(4)])[0], 200)
        self.assertEqual(post(f"\n{json.dumps(event(5))}\r\n\n{json.dumps(event(6))}", NDJSON)[0], 200)
        self.assertEqual(post(cloudevent(7), CLOUDEVENT)[0], 201)
        self.assertEqual(post([cloudevent(8), cloudevent(9)], BATCH)[0], 200)
        binary = {"ce_specversion": "1.0", "ce_id": "E%2010", "ce_source": "shop", "Ce_Type": '"ORDER \\"PAID\\""',
                  "ce_subject": "ORDER/%C3%9C", "ce_eventversion": "3", "ce_tenant": "t1"}
        self.assertEqual(post("[1.0]", **binary)[0], 201)
        stored = self.stored()
        self.assertEqual(set(stored), {f"E{number}" for number in range(1, 10)} | {"E 10"})
        self.assertEqual(stored["E7"]["event_payload"], {"number": 7})
        last = stored["E 10"]
        self.assertEqual((last["event_type"], last["aggregate_id"], last["event_version"], last["event_payload"],
                          last["event_headers"]), ('ORDER "PAID"', "Ü", 3, [1.0], {"tenant": "t1"}))

    def test_an_event_that_is_there_is_a_duplicate_or_a_conflict(self):
        self.serve()
        self.server.post(event(1))
        self.assertEqual(self.server.post(event(1)), (200, {"event_no": "E1", "status": "duplicate"}))
        status, answer = self.server.post(event(1, topic="order.lost"))
        self.assertEqual((status, answer["error"]["code"]), (409, "conflict"))
        self.assertIn("topic differs", answer["error"]["message"])
        self.assertEqual(self.stored()["E1"]["topic"], "order.paid")

    def test_what_is_wrong_is_named(self):
        self.serve("--max-body", "100000", store="sqlite:events.db?max_payload=1000")
        deep = "[" * 50000
        cases = [
            ({**event(1), "event_type": 5}, JSON, 400, "event_type"),
            ({**event(1), "event_typ": "x"}, JSON, 400, "event_typ"),
            ({**event(1), "event_no": ""}, JSON, 400, "event_no"),
            ({**event(1), "event_no": "x" * 65}, JSON, 400, "event_no"),
            ({**event(1), "event_payload": "x" * 1000}, JSON, 400, "event_payload"),
            (b'{"event_no":"\xff"}', JSON, 400, "not valid JSON"),
            ("", JSON, 400, "not valid JSON"),
            ("[1", JSON, 400, "no end"),
            (deep, JSON, 400, "no end"),
            (deep + "]" * 50000, JSON, 400, "not a JSON object"),
            ('{"event_payload":' + deep, JSON, 400, "deeper than"),
            ('{"data":' + deep, CLOUDEVENT, 400, "deeper than"),
            (deep, BATCH, 400, "no end"),
            ("{}", BATCH, 400, "not a JSON array"),
            ("1\n" * 10001, NDJSON, 400, "more than 10000"),
            (cloudevent(1, specversion="2.0"), CLOUDEVENT, 400, "specversion"),
            ("x", "text/plain", 415, "application/x-ndjson"),
            ("x", "", 415, "application/x-ndjson"),
            ("x" * 100001, JSON, 413, "too long"),
        ]
        for body, content_type, status, word in cases:
            with self.subTest(str(body)[:60], type=content_type):
                answer = self.server.post(body, content_type)
                self.assertEqual(answer[0], status, answer)
                self.assertIn(word, str(answer[1]))
        headers = {"ce_specversion": "1.0", "ce_id": "1", "ce_source": "s", "ce_type": "t", "ce_subject": "a/b"}
        for more, content_type, status, word in [({}, "plain", 400, "type"), ({"ce_id": ""}, JSON, 400, "id"),
                                                 ({}, "application/x-www-form-urlencoded", 415, "")]:
            answer = self.server.post("{}", content_type, **{**headers, **more})
            self.assertEqual(answer[0], status, answer)
            self.assertIn(word, str(answer[1]))
        self.assertEqual(self.server.post("{", **headers)[0], 400)
        self.assertEqual(self.stored(), {})

    def test_a_repeat_of_a_cancelled_event_is_accepted_and_says_so(self):
        self.serve()
        self.server.post(event(1))
        self.world.waybill("cancel", "E1")
        for headers in ({}, {"Prefer": "return=minimal"}):
            self.assertEqual(self.server.post(event(1), **headers), (200, {"event_no": "E1", "status": "cancelled"}))
        status, answer = self.server.post([event(1), event(2)])
        self.assertEqual((status, [one["status"] for one in answer["results"]]), (200, ["cancelled", "inserted"]))

    def test_of_many_the_good_ones_are_stored_and_each_has_its_result(self):
        self.serve()
        self.server.post(event(1))
        status, answer = self.server.post([event(1), event(2), event(1, aggregate="2")])
        self.assertEqual(status, 409)
        status, answer = self.server.post([event(1), event(3), event(1, aggregate="2"), 5, {**event(4), "topic": 5}])
        self.assertEqual(status, 400)
        results = answer["results"]
        self.assertEqual([(one["event_no"], one["status"]) for one in results],
                         [("E1", "duplicate"), ("E3", "inserted"), ("E1", "conflict"), (None, "invalid"),
                          (None, "invalid")])
        self.assertIn("aggregate_id", results[2]["message"])
        self.assertIn("topic", results[4]["message"])
        self.assertEqual(set(self.stored()), {"E1", "E2", "E3"})

    def test_no_event_passes_a_refused_one_of_its_aggregate(self):
        self.serve()
        self.server.post(event(0))
        for refused, code in (event(0, topic="another"), 409), (event(2, topic=5), 400):
            status, answer = self.server.post([event(1), refused, event(3, aggregate="2"), event(4)])
            self.assertEqual((status, answer["results"][3]["status"]), (code, "blocked"))
            self.assertEqual(set(self.stored()), {"E0", "E1", "E3"})

    def test_only_a_token_with_the_role_may_ingest(self):
        (self.world.folder / "tokens").write_text("".join(f"{role} {role} {token}\n" for role, token in TOKENS.items()))
        self.serve("--tokens", "tokens")
        statuses = {role: self.server.post(event(1), Authorization=f"Bearer {token}")[0]
                    for role, token in {**TOKENS, "nobody": "another-0123456789"}.items()}
        self.assertEqual(statuses, {"read": 403, "ingest": 201, "operate": 403, "nobody": 401})
        self.assertEqual(self.server.post(event(2))[0], 401)
        self.assertEqual(set(self.stored()), {"E1"})

    def test_parallel_clients_lose_and_double_nothing(self):
        self.serve()
        statuses = []

        def client(first):
            with contextlib.closing(self.server.connect()) as connection:
                for number in range(first, first + 20):  # every number comes from two clients
                    statuses.append(self.server.post(event(number), connection=connection)[0])

        clients = [threading.Thread(target=client, args=(10 * number,)) for number in range(32)]
        for one in clients:
            one.start()
        for one in clients:
            one.join()
        self.assertEqual((statuses.count(201), statuses.count(200)), (330, 310))
        self.assertEqual(len(self.stored()), 330)

    def locked(self):
        """The store's lock, as another process may hold it."""
        writer = sqlite3.connect(self.world.folder / "events.db", isolation_level=None)
        self.addCleanup(writer.close)
        writer.execute("BEGIN IMMEDIATE")
        return writer

    def test_a_store_that_is_busy_is_asked_again(self):
        self.serve(store="sqlite:events.db?busy_timeout=100ms")
        writer = self.locked()
        self.assertEqual(self.server.post(event(1))[0], 503)
        self.assertEqual(self.server.headers["Retry-After"], "1")
        writer.execute("COMMIT")
        self.assertEqual(self.server.post(event(1))[0], 201)

    def test_when_too_many_events_wait_no_request_does(self):
        self.serve(store="sqlite:events.db?busy_timeout=10m")
        writer = self.locked()
        answers = {}
        body = lambda name: [event(f"{name}-{number}") for number in range(10000)]
        clients = [threading.Thread(target=lambda name=name: answers.update({name: self.server.post(body(name))[0]}))
                   for name in range(4)]
        for one in clients:
            one.start()
        eventually(lambda: len(answers) >= 2)  # one is being written, one may wait
        self.assertEqual(set(answers.copy().values()), {429})
        writer.execute("COMMIT")
        for one in clients:
            one.join()
        # A third is refused, too, if it came before the first had left the queue; that answer may be on its way still.
        self.assertIn(sorted(answers.values()), ([200, 200, 429, 429], [200, 429, 429, 429]))
        self.assertEqual(set(self.stored()),
                         {one["event_no"] for name, status in answers.items() if status == 200 for one in body(name)})

    def test_a_server_that_was_away_is_found_again(self):
        for url in mysql_servers():
            with self.subTest(url), Shop(url, "serve") as shop:
                line = Line(shop.server.port)
                self.addCleanup(line.close)
                store = shop.url.replace(f":{shop.server.port}/", f":{line.port}/")
                self.world.waybill("init", store=store)
                self.serve(store=store)
                self.assertEqual(self.server.post(event(1))[0], 201)
                line.cut()
                self.assertEqual(self.server.post(event(2))[0], 503)
                self.assertTrue(self.server.headers["Retry-After"])
                line.join()
                eventually(lambda: self.server.post(event(2))[0] in (200, 201))
                self.assertEqual(self.server.post([event(1), event(2)])[0], 200)

    def test_an_event_that_only_the_server_refuses_blocks_only_those_behind_it(self):
        deep = json.loads("[" * 90 + "]" * 90)  # MariaDB takes 32 levels, MySQL 100
        for url in mysql_servers():
            with self.subTest(url), Shop(url, "serve") as shop:
                self.world.waybill("init", store=shop.url)
                self.serve(store=shop.url)
                status, answer = self.server.post([event(1), event(2, event_payload=deep), event(3)])
                results = [one["status"] for one in answer["results"]]
                self.assertIn((status, results), [(400, ["inserted", "invalid", "blocked"]), (200, ["inserted"] * 3)])


if __name__ == "__main__":
    unittest.main(verbosity=2)
