"""mapping_test.py sqlite|mariadb|mysql9|postgres [Case.test_...]: what a row holds is what is sent.

WAYBILL_TEST_EVENTS names a file of events, as `waybill put` takes them one a line, whose payloads are sent as well.
"""

import base64
import json
import os
import random
from datetime import UTC, datetime, timedelta
from pathlib import Path

from tests.stores.other_outboxes import products
from tests.stores.other_outboxes.products import plain
from tests.stores.other_outboxes.shop import PATIENCE, ShopCase, main
from tests.support.testkit import Receiver

# One of the databases would round, sort, refuse or not recognise each of these if it were asked to parse it.
AWKWARD = [
    '{"b": 1,  "a":2}', '{"a":1,"a":2}', '{\n\t"pretty": [\r\n 1 ]\n}', r'{"nul":"\u0000"}', r'"\ud83d"',
    r'"\ud83d\ude00 \u00e9 \/"', '"😀 订单"', "[1e400, -0, 0.10, 1E+2, 123456789012345.6789]", "true", '""', "{}",
    "0.3333333333333333333333333333", "[" * 40 + "]" * 40, "[" * 120 + "]" * 120, json.dumps({"long": "ab" * 100_000}),
]
BINARY_TYPES = {"sqlite": "BLOB", "mysql": "LONGBLOB", "postgres": "bytea"}
TEXT_TYPES = {"sqlite": "TEXT", "mysql": "LONGTEXT", "postgres": "text"}


def json_payloads():
    """A payload is cut from its line, so that it keeps its bytes."""
    path = os.environ.get("WAYBILL_TEST_EVENTS")
    lines = Path(path).read_text().rstrip("\n").split("\n") if path else []
    rests = [line.split('"event_payload":', 1)[1].lstrip() for line in lines]
    return AWKWARD + [rest[:json.JSONDecoder().raw_decode(rest)[1]] for rest in rests]


def binary_payloads():
    """The first few pass for text, a UUID or nothing."""
    seed = int(os.environ.get("WAYBILL_TEST_SEED", "1"))
    print(f"WAYBILL_TEST_SEED={seed}")
    chance = random.Random(seed)
    chosen = [b"", b"\x00", b"\x08\x64", b"\n\nplain text", b"0xFF", bytes(range(16)), b"\xef\xbb\xbf{}"]
    return chosen + [chance.randbytes(int(2 ** chance.uniform(1, 16))) for _ in range(100 - len(chosen))]


def debezium_with(**types):
    """Each column's type is given for each dialect."""
    class Form(products.Debezium):
        def __init__(self, dialect):
            super().__init__(dialect)
            payload, key = types["payload"][dialect], types.get("key", {}).get(dialect, "VARCHAR(255)")
            setattr(self, dialect, [f"""CREATE TABLE outboxevent (id CHAR(36) PRIMARY KEY, aggregatetype VARCHAR(255),
                aggregateid {key}, type VARCHAR(255), payload {payload})"""])
    return Form


class Letters(products.Form):
    """A table that only a [table] section describes."""

    product, table, sqlite = "", "letters", True

    def __init__(self, dialect):
        super().__init__(dialect)
        setattr(self, dialect, [f"""CREATE TABLE letters (id BIGINT PRIMARY KEY, meta {TEXT_TYPES[dialect]},
            body {BINARY_TYPES[dialect]}, kind VARCHAR(40), state INT DEFAULT 0)"""])

    def row(self, n):
        return {"id": n, "meta": None, "body": b"{}", "kind": None}


class Case(ShopCase):
    def posted(self, shop, *words):
        """Returns the requests by event number."""
        with Receiver() as receiver:
            shop.waybill("relay", "--to", f"{receiver.url}/?timeout={PATIENCE}s", "--lease", f"{2 * PATIENCE}s",
                         "--drain", *words)
            return {request.headers["ce-id"]: request for request in receiver.requests}

    def events(self, shop, *words):
        """Returns the delivered events, with their columns, in order."""
        lines = shop.waybill("relay", "--to", "stdout:?format=event", "--drain", *words, statuses=(0, 1, 3))
        return [json.loads(line) for line in lines.splitlines()]

    def letters(self, mapping, status=True):
        shop = self.shop(Letters)
        shop.configure(f"name = 'letters'\n{mapping}\n" + (
            "columns.publish_status = 'state'\nstatus = { pending = 0, succeeded = 1, failed = 2 }" if status else ""))
        shop.waybill("init")
        return shop

    def reason(self, shop, number):
        return json.loads(shop.waybill("show", number, "--json"))["fail_reason"]


class Bytes(Case):
    def arrive(self, form, column, stored, sent):
        shop = self.shop(form)
        shop.waybill("init")
        shop.insert([shop.form.row(n) | {column: value} for n, value in enumerate(stored)])
        requests = self.posted(shop)
        arrived = [requests[shop.form.expected(n)["id"]] for n in range(len(sent))]
        self.assertEqual([n for n, request in enumerate(arrived) if request.body != sent[n]], [])
        print(f"{len(sent)} payloads with {sum(map(len, sent))} bytes have arrived")
        return [request.headers["Content-Type"] for request in arrived]

    def test_json_in_a_text_column_of_debeziums_table_is_delivered_byte_for_byte(self):
        texts = json_payloads()
        types = self.arrive(debezium_with(payload=TEXT_TYPES), "payload", texts, [text.encode() for text in texts])
        self.assertEqual(set(types), {"application/json"})

    def test_any_bytes_in_a_binary_column_of_debeziums_table_are_delivered_unchanged(self):
        binary, texts = binary_payloads(), [text.encode() for text in json_payloads()]
        types = self.arrive(debezium_with(payload=BINARY_TYPES), "payload", binary + texts, binary + texts)
        self.assertEqual((set(types[:7]), set(types[100:])), ({"application/octet-stream"}, {"application/json"}))

    def test_the_value_of_a_cap_message_is_delivered_unchanged(self):
        binary, texts = binary_payloads(), json_payloads()
        bodies = [json.dumps({"waybill:datacontenttype": "avro/binary", "data_base64": base64.b64encode(one).decode()})
                  for one in binary]
        contents = [f'{{"Headers":{{"Value":"no"}}, "Value": {value} }}' for value in texts + bodies]
        self.arrive(products.Cap, "Content", contents, [text.encode() for text in texts] + binary)

    def test_without_a_content_type_a_binary_column_that_holds_text_is_sent_as_a_json_string(self):
        shop = self.letters("columns.event_payload = 'body'")
        shop.insert([{"id": 1, "body": b"text"}, {"id": 2, "body": b"\x08\x64"}])
        self.assertIn("content_type", shop.log_of("init"))
        self.assertEqual([request.body for _, request in sorted(self.posted(shop).items())], [b'"text"', b"\x08\x64"])

    def test_a_mapped_content_type_column_sets_the_content_type_header(self):
        shop = self.letters("columns.event_payload = 'body'\ncolumns.content_type = 'kind'")
        rows = [(b"<a/>", "application/xml"), (b"12", "application/x-protobuf"), (b"[1]", "application/a+json")]
        shop.insert([{"id": n, "body": body, "kind": kind} for n, (body, kind) in enumerate(rows, 1)])
        requests = [request for _, request in sorted(self.posted(shop).items())]
        self.assertEqual([(request.body, request.headers["Content-Type"]) for request in requests], rows)


class Fields(Case):
    def test_each_event_field_can_be_mapped_to_a_json_path(self):
        texts = ("event_no", "aggregate_type", "aggregate_id", "event_type", "topic", "routing_key", "trace_id")
        paths = {name: f"$.in.my-{name}" for name in (*texts, "event_version", "create_time")} | {
            "event_payload": '$."a.b"[1]', "event_headers": "$.h", "event_source": '$."a.b"[0]', "header.H": "$.h.x"}
        inner = {f"my-{name}": name.upper() for name in texts} | {
            "my-event_version": 3, "my-create_time": "2024-05-01T14:00:00.5+02:00"}
        meta = json.dumps({"a.b": ["a.b", {"n": 1}], "in": inner, "h": {"x": 5, "Kind": "old"}})
        mapping = "\n".join(f"paths.\"{name}\" = '{path}'" for name, path in paths.items()) + """
            columns.event_payload = 'meta'\ncolumns.header.Kind = 'kind'\nconstants.header.Of = 'x.{event_type}'"""
        for status in (True, False):
            with self.subTest(status=status):
                shop = self.letters(mapping, status)
                shop.insert([{"id": 1, "meta": meta, "kind": 'a"b'}, {"id": 2, "meta": "{}", "kind": None}])
                (event,) = self.events(shop)
                expected = {name: name.upper() for name in texts} | {
                    "event_version": 3, "event_source": "a.b", "event_payload": {"n": 1},
                    "event_headers": {"x": 5, "H": "5", "Kind": 'a"b', "Of": "x.EVENT_TYPE"}}
                self.assertEqual({name: event[name] for name in expected}, expected)
                self.assertEqual(datetime.fromisoformat(event["create_time"]), products.time_of(0.5))
                self.assertIsNone(self.reason(shop, "EVENT_NO"))
                self.assertIn("has no value at $.in.my-event_no", self.reason(shop, "letters:2"))
                self.assertEqual(shop.rows("meta", "id = 1"), [(meta,)])

    def test_a_payload_path_that_finds_nothing_sends_nothing_else_of_the_column(self):
        shop = self.letters("""columns.event_payload = 'meta'\ncolumns.content_type = 'kind'
            paths.event_payload = '$.public'""")
        rows = [('{"card":"4222","public":1}', None), ('{"card":"4222"}', None), ('{"card":"4222",', None),
                ('{"card":"4222"}', "text/plain")]
        shop.insert([{"id": n, "meta": meta, "kind": kind} for n, (meta, kind) in enumerate(rows, 1)])
        self.assertEqual([event["event_payload"] for event in self.events(shop)], [1, None, None, None])

    def test_check_warns_of_a_row_whose_status_is_null_until_it_is_mended(self):
        shop = self.letters("columns.event_payload = 'meta'")
        shop.insert([{"id": 1, "state": 0}, {"id": 2, "state": None}])
        self.assertEqual(len(self.events(shop)), 1)
        fault = "is NULL in the row with key 2"
        self.assertIn(fault, shop.waybill("check", statuses=(1,)))
        self.assertEqual(shop.waybill("doctor", statuses=(0, 1)).count(fault), 1)
        with shop.transaction() as cursor:
            cursor.execute("UPDATE letters SET state = 0 WHERE id = 2")
        self.assertEqual(len(self.events(shop)), 1)
        self.assertIn("WAYBILL OK", shop.waybill("check"))

    def test_a_null_max_retry_count_gives_as_many_attempts_as_none(self):
        shop = self.letters("columns.event_payload = 'meta'\npaths.max_retry_count = '$.most'")
        shop.insert([{"id": 1, "meta": "{}"}, {"id": 2, "meta": '{"most":5}'}])
        self.assertEqual([event["max_retry_count"] for event in self.events(shop)], [40, 5])

    def test_a_key_in_json_keeps_its_characters_and_digits(self):
        shop = self.letters("""columns = { event_payload = 'body', aggregate_id = 'meta' }
            paths.aggregate_id = '$.key'""", status=False)
        keys = {"7": "7", "1.10": "1.10", "123456789012345678901234567890": "123456789012345678901234567890",
                "true": "true", r'"a\"\\ \u00e9 \ud83d\ude00 订"': 'a"\\ é 😀 订', '"null"': "null"}
        metas = [f'{{"other": "\\"key\\": 1 {"[" * 200}", "key" : {key}}}' for key in keys]
        without = ['{"key":null}', '{"key":""}', "{}", "no JSON", None, '{"key":' + "[" * 200,
                   "[" * 200 + '"key"' + "]" * 200]
        shop.insert([{"id": n, "meta": meta} for n, meta in enumerate(metas + without, 1)])
        self.assertEqual([event["aggregate_id"] for event in self.events(shop)],
                         [*keys.values(), *(str(n) for n in range(len(keys) + 1, len(metas + without) + 1))])

    def test_a_due_time_inside_the_json_is_respected(self):
        shop = self.letters("""columns.event_payload = 'meta'\npaths.next_retry_time = '$.at'
            time_zone = '+08:00'""")

        def spellings(time):
            return [time.isoformat().replace("+00:00", "Z"), plain(time + timedelta(hours=8)),
                    (time - timedelta(hours=5, minutes=30)).strftime("%Y-%m-%dT%H:%M-05:30"),
                    time.timestamp(), int(time.timestamp() * 1000)]
        now, step = datetime.now(UTC), timedelta(minutes=20)
        times = ["2023-02-29T00:00:00Z", "soon", None, *spellings(now - step), *spellings(now + step)]
        shop.insert([{"id": n, "meta": json.dumps({"at": time})} for n, time in enumerate(times, 1)])
        self.assertEqual({event["event_no"] for event in self.events(shop)}, {f"letters:{n}" for n in range(3, 9)})
        self.assertEqual(shop.rows("id", "state = 2"), [(1,), (2,)])
        self.assertIn("holds no time", self.reason(shop, "letters:1"))

    def test_event_number_payload_and_headers_can_be_mapped_to_constants(self):
        shop = self.letters("""columns.event_type = 'kind'\nconstants.event_no = 'of-{event_type}'
            constants.event_payload = '{"a": [1]}'\nconstants.event_headers = '{"h": "?"}'""")
        shop.insert([{"id": 1, "kind": "K"}])
        self.assertEqual([(event["event_no"], event["event_payload"], event["event_headers"])
                          for event in self.events(shop)], [("of-K", {"a": [1]}, {"h": "?"})])
        self.assertIsNone(self.reason(shop, "of-K"))

    def test_a_table_can_be_named_in_both_the_store_url_and_the_mapping_file(self):
        shop = self.shop(Letters)
        shop.url += "letters"
        shop.configure("name = 'letters'\ncolumns.event_payload = 'body'")
        shop.waybill("init")
        shop.insert([{"id": 1, "body": b"{}"}])
        self.assertEqual([event["event_no"] for event in self.events(shop)], ["letters:1"])

    def test_mistakes_in_a_mapping_are_refused_with_their_cause(self):
        shop = self.shop(Letters)
        for line, said in (("paths.topic = '$.a[x]'", "is none"), ("paths.topic = \"$.a'b\"", "is none"),
                           ("paths.retry_count = '$.a'", "a column of its own"),
                           ("constants.content_type = 'avro'", "media type"),
                           ("constants.while_delayed = 'wait'", "hold or pass"),
                           ("columns.key_type = 'kind'", "among the constants"),
                           ("columns.header.\"a b\" = 'kind'", "a header's name")):
            shop.configure(f"name = 'letters'\ncolumns.event_payload = 'body'\n{line}")
            self.assertIn(said, shop.log_of("init"))


class Senders(Case):
    def test_only_an_integer_column_of_debezium_is_a_numeric_key(self):
        for key, headers in (("BIGINT", {"waybill:keytype": "number"}), ("VARCHAR(9)", None)):
            shop = self.shop(debezium_with(payload=TEXT_TYPES, key=dict.fromkeys(TEXT_TYPES, key)))
            shop.waybill("init")
            shop.write([7])
            self.assertEqual([(event["aggregate_id"], event["event_headers"]) for event in self.events(shop)],
                             [("7", headers)])

    def test_cap_uses_its_kafka_key_as_the_aggregate_and_a_delayed_message_blocks_nothing(self):
        shop, later = self.shop(products.Cap), plain(datetime.now(UTC) + timedelta(days=2))
        content = json.dumps({"Headers": {"cap-kafka-key": "order-7"}, "Value": 1})
        shop.write([0], Content=content, StatusName="Delayed", ExpiresAt=later)
        shop.write([1], Content=content)
        shop.write([2], Content=content, Retries=1, ExpiresAt=later)
        shop.write([3], Content=content)
        shop.write([4])
        shop.waybill("init")
        self.assertEqual([(event["id"], event["aggregate_id"]) for event in self.events(shop, "--order", "aggregate")],
                         [(str(shop.form.key(1)), "order-7"), (str(shop.form.key(4)),) * 2])

    def test_masstransit_keeps_long_type_lists_and_routing_keys_and_a_delayed_message_blocks_nothing(self):
        shop, types = self.shop(products.MassTransit), ";".join(f"urn:message:Shop:Type{n}" for n in range(40))
        shop.waybill("init")
        shop.write([0], EnqueueTime=plain(datetime.now(UTC) + timedelta(days=1)))
        shop.write([1], MessageType=types, Properties='{"RMQ-RoutingKey": "eu"}')
        (request,) = self.posted(shop, "--order", "aggregate").values()
        self.assertEqual([request.headers[name] for name in ("ce-type", "ce-routingkey", "Content-Type")],
                         [types, "eu", "application/vnd.masstransit+json"])

    def test_a_newly_mapped_column_is_empty_until_init_adds_it_to_the_copy_table(self):
        shop = self.shop(products.MassTransit)
        shop.configure("layout = 'masstransit'\nconstants = { routing_key = '', content_type = 'application/json' }")
        shop.waybill("init")
        shop.configure("layout = 'masstransit'")
        for number, routing_key in ((0, None), (1, "eu")):
            shop.write([number], Properties='{"RMQ-RoutingKey": "eu"}')
            self.assertEqual([event["routing_key"] for event in self.events(shop)], [routing_key])
            shop.waybill("init")

    def test_rows_of_other_modulith_listeners_are_touched_only_when_a_filter_names_the_column(self):
        shop = self.shop(products.Modulith2)
        shop.write([0], LISTENER_ID="shop.Inventory.on(shop.Paid)", STATUS="FAILED")
        self.assertIn("no row satisfies the filter t.LISTENER_ID = 'waybill'", shop.log_of("init"))
        for number, condition in enumerate(("", "t.EVENT_TYPE <> ''"), 1):
            shop.configure(f"layout = 'modulith'\nfilter = \"{condition}\"\npaths.aggregate_id = '$.n'")
            shop.write([number])
            shop.waybill("init")
            self.assertEqual([(event["aggregate_id"], event["event_headers"]) for event in self.events(shop)],
                             [(str(number), {"__TypeId__": shop.form.type})])
        self.assertEqual(shop.rows("STATUS", "COMPLETION_DATE IS NULL"), [("FAILED",)])
        shop.configure("layout = 'modulith'\nfilter = \"t.listener_id LIKE 'shop.%'\"")
        shop.waybill("init")
        self.assertEqual([event["event_no"] for event in self.events(shop)], [str(products.uuid_of(0))])


if __name__ == "__main__":
    main()
