"""What a producer wrote arrives: JSON that parsers balk at, headers, and CloudEvents in each of their forms."""

import base64
import contextlib
import gzip
import json
import sqlite3
import subprocess
import unittest
import zlib

from tests.command.serve.server import PATH, PATIENCE, WAYBILL, Receiver, Server, Shop, World, event, mysql_servers

ONE = "application/cloudevents+json"
ODD = r'{"name":"Hi \ud83d","\udc00":[1e400,-' + "9" * 400 + "]}"
HEADERS = {"tenant": "a\r\nX-Evil: 1", "X-Request-Id": "r", "Authorization": "x", "Content-Type": "text/plain",
           "id": "other", "sequence": "007", "epoch": 5, "empty": "", "flag": True, "deep": {"a": [1.5]}}
MANY = {f"h{number}": "x" * 200 for number in range(200)}


def cloudevent(number, **more):
    return {"specversion": "1.0", "id": str(number), "source": "/shop", "type": "t", **more}


def line_with(payload, number=1):
    return json.dumps(event(number, event_payload="@", event_headers="@")).replace('"@"', payload)


class Forms(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def sql(self, statement, *values):
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db", isolation_level=None)) as database:
            database.execute(statement, values)

    def deliver(self, url):
        self.sql("UPDATE biz_outbox_event SET publish_status = 0")
        return self.world.waybill("relay", "--drain", "--to", url).stdout

    def subscribed(self, kind, options, *words):
        self.sql("UPDATE biz_outbox_event SET publish_status = 0")
        socket = f"zmq+{kind}+ipc://{self.world.folder}/{kind}"
        relay = self.world.relay("--to", f"{socket}?{options}")
        line = subprocess.check_output([WAYBILL, "subscribe", socket, "--count", "1", "--quiet", *words],
                                       timeout=PATIENCE)
        relay.terminate()
        relay.wait()
        return line.decode()

    def as_lines(self):
        """The one event of the store, by each transport that gives a line of it."""
        self.deliver("exec:tee got")
        return [self.deliver("stdout:"), (self.world.folder / "got").read_text(),
                self.subscribed("pub", f"replay={self.world.folder}/replay", "--from", "start"),
                self.subscribed("ack", "quorum=1", "--name", "me")]

    def test_unusual_json_that_the_table_accepts_is_delivered_and_shown_unchanged(self):
        payload = '{"a":' + "[" * 300 + ODD + "]" * 300 + "}"
        self.world.put([event(1)])
        self.sql("UPDATE biz_outbox_event SET event_payload = ?1, event_headers = ?1", payload)
        shown = [self.world.waybill(*words).stdout for words in (("list", "--json"), ("show", "E1", "--payload"))]
        for text in [*shown, *self.as_lines(), *(self.deliver(f"stdout:?format={f}") for f in ("event", "payload"))]:
            self.assertIn(payload, text)

    def test_unusual_json_is_compared_by_value_for_duplicates_or_refused_by_the_database(self):
        respelled = r'{"\uDC00": [1e400, -' + "9" * 400 + r'], "name": "\u0048i \uD83D"}'
        others = [ODD.replace("d83d", "d83e"), ODD.replace("e400", "e401")]
        server = Server(self.world)
        self.assertEqual([server.post(line_with(one))[0] for one in (ODD, respelled, *others)], [201, 200, 409, 409])
        for url in mysql_servers():
            with self.subTest(url), Shop(url, "forms") as shop:
                self.world.waybill("init", store=shop.url)
                payloads = [r'{"a":"\ud83d"}', '{"a":1e400}', "{}"]
                lines = "\n".join(line_with(one, number) for number, one in enumerate(payloads))
                said = self.world.waybill("put", "--skip-errors", stdin=lines, store=shop.url, status=None).stderr
                got = self.world.waybill("relay", "--drain", "--to", "stdout:", store=shop.url).stdout
                for payload, cause in zip(payloads, ("surrogate", "too big", "never refused"), strict=True):
                    self.assertTrue(payload in got or cause in said, said)

    def test_invalid_json_is_refused_with_its_cause(self):
        causes = {"NaN": "NaN", '"\t"': "control character", r'"\x"': "escape", "[" * 101 + "]" * 101: "deeper",
                  "{'a':1}": "double quotes"}
        lines = [*map(line_with, causes), json.dumps(event("\ud83d"))]
        said = self.world.waybill("put", "--skip-errors", stdin="\n".join(lines), status=3).stderr.splitlines()
        for cause, message in zip([*causes.values(), "surrogate"], said[:-1], strict=True):
            self.assertIn(cause, message)

    def test_event_headers_arrive_in_every_line_based_output_format(self):
        self.world.put([event(1, event_headers=HEADERS)])
        first, *others = map(json.loads, self.as_lines())
        self.assertEqual(others, [first] * 3)
        self.assertEqual([first.get(name) for name in ("id", "xrequestid", "sequence", "flag")],
                         ["E1", "r", "007", True])
        self.assertEqual(json.loads(first["waybillheaders"]), HEADERS)
        (self.world.folder / "keep").write_text("printenv WAYBILL_EVENT_HEADERS > got")
        self.deliver("exec:sh keep?format=payload")
        self.assertEqual(json.loads((self.world.folder / "got").read_text()), HEADERS)

    def test_event_headers_cannot_inject_or_override_http_headers(self):
        self.world.put([event(1, event_headers=HEADERS)])
        (self.world.folder / "own").write_text("Ce-Flag: mine\n")
        with Receiver() as receiver:
            self.deliver(f"{receiver.url}/?header_file=own&concurrency=1")
        (request,) = receiver.requests
        wanted = {"ce-tenant": ["a%0D%0AX-Evil:%201"], "X-Evil": None, "Authorization": None, "ce-id": ["E1"],
                  "Content-Type": ["application/json"], "ce-empty": [""], "ce-flag": ["mine"], "ce-xrequestid": ["r"]}
        self.assertEqual({name: request.headers.get_all(name) for name in wanted}, wanted)

    def test_an_event_forwarded_to_another_waybill_arrives_unchanged(self):
        given = cloudevent("i" * 99, source="/s" * 99, type="t" * 99, subject="a.jpg", dataschema="urn:a", count=5,
                           datacontenttype="application/Vnd.a+json; v=1", data=[1])
        self.world.waybill("put", "--format", "cloudevents", stdin=json.dumps(given))
        self.world.put([event(1, event_headers=HEADERS), event(2, event_headers=MANY)])
        self.world.waybill("put", stdin=line_with(ODD, 3))
        first = {one["id"]: one for one in map(json.loads, self.deliver("stdout:").splitlines())}
        self.assertEqual({name: first[given["id"]][name] for name in given}, given)
        for mode in ("binary", "structured", "batch"):
            with self.subTest(mode):
                self.world.waybill("init", store=f"sqlite:{mode}")
                self.deliver(f"{Server(self.world, store=f'sqlite:{mode}').url}{PATH}?mode={mode}")
                lines = self.world.waybill("relay", "--drain", "--to", "stdout:", store=f"sqlite:{mode}").stdout
                second = {one["id"]: one for one in map(json.loads, lines.splitlines()) if one.pop("waybillorigin")}
                self.assertEqual(second, first)

    def test_ce_headers_that_were_not_encoded_are_taken_whole(self):
        meant = {"50% off": "50% off", "a%20b 5%": "a%20b 5%", "%FC": "%FC", "M\xfcnchen": "München",
                 "M%C3%BCnchen%25": "München%"}
        server = Server(self.world)
        for number, header in enumerate(meant):
            headers = {f"ce_{name}": value for name, value in cloudevent(number, note=header).items()}
            self.assertEqual(server.post("{}", **headers)[0], 201)
        self.assertEqual([json.loads(line)["note"] for line in self.deliver("stdout:").splitlines()], [*meant.values()])

    def test_a_body_without_a_content_type_keeps_its_bytes_whatever_it_begins_with(self):
        bodies = [gzip.compress(b"{}"), b"\xef\xbb\xbf{}", b"hello", b""]
        server = Server(self.world)
        for number, body in enumerate(bodies):
            headers = {f"ce_{name}": value for name, value in cloudevent(number, subject="a/b").items()}
            self.assertEqual(server.post(body, "", **headers)[0], 201)
        with Receiver() as receiver:
            self.deliver(f"{receiver.url}/?concurrency=1")
        self.assertEqual([(one.headers["Content-Type"], one.body) for one in receiver.requests],
                         [("application/octet-stream", body) for body in bodies])

    def test_one_cloudevent_posted_in_different_modes_and_encodings_is_recognised_as_a_duplicate(self):
        token = "0123456789abcdef0"
        (self.world.folder / "tokens").write_text(f"ingest me {token}\n")
        server = Server(self.world, "--tokens", "tokens", "--max-body", "50000")

        def post(body, content_type=ONE, scheme="bearer", **headers):
            return server.post(body, content_type, Authorization=f"{scheme} {token}", **headers)[0]

        body = json.dumps(cloudevent(1, n=5, data="???>>>")).encode()
        self.assertEqual([post(body, scheme=one) for one in ("bearer", "BEARER  ", "Bearers", "")],
                         [201, 200, 401, 401])
        for blanks, time in enumerate(("T00:00:00.1234567890123Z", "t23:59:60z", " 00:00:00-00:00")):
            data = base64.b64encode(b'"???>>>"' + b" " * blanks).decode()
            again = cloudevent(1, n=5, datacontenttype="application/json", data_base64=data, time="2026-06-30" + time)
            self.assertEqual(post(again, ONE.upper()), 200)
        binary = {f"ce_{name}": value for name, value in cloudevent(1, n="5").items()}
        self.assertEqual(post('"???>>>"', "Application/JSON ; charset=UTF-8", **binary), 200)
        packed = gzip.compress(body)
        for coding, data, status in [
                ("gzip", packed, 200), ("X-GZIP", gzip.compress(body[:9]) + gzip.compress(body[9:]), 200),
                ("deflate", zlib.compress(body), 200), ("deflate", zlib.compress(body)[2:-4], 200),
                ("gzip, deflate", zlib.compress(packed), 200), ("identity", body, 200), ("UTF-8", body, 200),
                ("gzip", gzip.compress(body.ljust(50000)), 200), ("gzip", gzip.compress(body.ljust(50001)), 413),
                ("gzip", packed[:-1], 400), ("gzip", packed + b"x", 400), ("", packed, 200),
                ("", gzip.compress(body.ljust(50001)), 413), ("", gzip.compress(packed), 400),
                ("gzip,gzip,gzip", packed, 415), ("br", body, 415)]:
            self.assertEqual(post(data, Content_Encoding=coding), status, coding)
        self.assertEqual(server.headers["Accept-Encoding"], "gzip, deflate")


if __name__ == "__main__":
    unittest.main(verbosity=2)
