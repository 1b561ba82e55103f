"""tools/broker-server python payload_test.py: payloads from psql transactions to Kafka and to a subscription.

WAYBILL_TEST_EVENTS names a file of events, as `waybill put` takes them one a line, to use instead of the test's own.
"""

import json
import os
import random
import unittest
from collections import defaultdict
from pathlib import Path
from urllib.parse import unquote

from tests.integration.brokers.kafka_peer import Kafka
from tests.stores.postgres_operation.case import Case
from tests.support.testkit import COLUMNS, PATIENCE, TOOLS, postgres_program, run, sql

# jsonb would refuse or rewrite each of these, or SQL, psql or an array literal could take a part for its own.
AWKWARD = [
    '{"b": 1,  "a":2}', '{"a":1,"a":2}', '{\n\t"pretty": [\r\n 1 ]\n}', ' {"around": "blanks"} ', r'{"nul":"\u0000"}',
    r'{"\u0000":"in a key"}', r'"\ud83d"', r'"\ud83d\ude00 \u00e9 \/"', '"😀 é e\u0301 订单 \u2028\u202e\ufeff\x7f"',
    "[1e200000, -0, 0.10, 1E+2, 123456789012345678901234567890.000]", "null", "true", '""', "0", "[]", "{}",
    r'''"'; \\. $$ $1 ? :name :'name' %s {list} $now /* report */ -- \\x00"''', r'"{\"a\",NULL,\"\\\\\"}"',
    "[" * 90 + "]" * 90, json.dumps({"compresses": "ab" * 200_000}),
    json.dumps({"does not compress": random.Random(1).randbytes(100_000).hex()}),
]


def awkward_events():
    return [(f"E{n}", "ORDER", str(n % 4), payload) for n, payload in enumerate(AWKWARD * 2)]


def events_of(path):
    """The payload is cut from its line, so that it keeps its bytes."""
    for line in Path(path).read_text().rstrip("\n").split("\n"):
        event, rest = json.loads(line), line.split('"event_payload":', 1)[1].lstrip()
        payload = rest[:json.JSONDecoder().raw_decode(rest)[1]]
        yield event["event_no"], event["aggregate_type"], event["aggregate_id"], payload


def transaction(event, end):
    number, kind, aggregate, payload = (f"$quote${text}$quote$" for text in event)
    return (f"BEGIN;\nINSERT INTO shop_order DEFAULT VALUES;\nINSERT INTO biz_outbox_event ({COLUMNS})\n"
            f"VALUES ({number}, {kind}, {aggregate}, 'CHANGED', 'shop', 'MQ', 'orders', {payload});\n{end};\n")


class Payloads(Case):
    def test_payloads_arrive_at_kafka_and_a_webhook_byte_for_byte_and_in_order(self):
        path = os.environ.get("WAYBILL_TEST_EVENTS")
        events = list(events_of(path)) if path else awkward_events()
        url, kafka = self.new_store(), Kafka(self.folder / "broker")
        self.stack.callback(run, TOOLS / "broker-server", "kill", kafka.folder)
        kafka.start()
        kafka.create("orders")
        sql(url, "CREATE TABLE shop_order (id serial)")
        self.webhook.subscribe(url)
        self.relays.start(url, "--batch", "10", "--lease", f"{2 * PATIENCE}s", *self.webhook.flags,
                          to=kafka.url("{topic}", timeout=f"{PATIENCE}s", connect_timeout=f"{PATIENCE}s"))
        script = "".join(transaction((f"undone {n}", *event[1:]), "ROLLBACK") * (n % 5 == 0)
                         + transaction(event, "COMMIT") for n, event in enumerate(events))
        run(postgres_program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", url, stdin="\\encoding UTF8\n" + script)
        self.relays.await_settlement(url)
        self.relays.wait_until("the subscription", lambda: len(self.webhook.requests) >= len(events))
        self.stop_relays()
        self.compare(events, [(message.headers["ce_id"], message.body) for message in kafka.read("orders")])
        self.compare(events, [(unquote(one.headers["ce-id"]), one.body) for one in self.webhook.requests])
        print(f"{len(events)} payloads with {sum(len(event[3].encode()) for event in events)} bytes have arrived twice")

    def compare(self, events, arrivals):
        aggregates = {number: (kind, aggregate) for number, kind, aggregate, _ in events}
        written, arrived = defaultdict(list), defaultdict(list)
        for number, *_ in events:
            written[aggregates[number]].append(number)
        for number, _ in arrivals:
            arrived[aggregates.get(number)].append(number)
        self.assertEqual(arrived, written)
        bodies = dict(arrivals)
        self.assertEqual([(payload[:80], bodies[number][:80]) for number, *_, payload in events
                          if bodies[number] != payload.encode()], [])


if __name__ == "__main__":
    unittest.main()
