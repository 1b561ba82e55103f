"""Numbered events: how they are written, and how a delivery of one is recognised."""

import json
import re
from datetime import datetime

from .commands import waybill
from .judge import Claim, Delivery

PADDING = "x" * 230  # A payload then has about 250 bytes.
COLUMNS = "event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel, topic, event_payload"
ON_DUPLICATE = {"postgres": "ON CONFLICT (event_no) DO NOTHING",
                "mysql": "ON DUPLICATE KEY UPDATE event_no = biz_outbox_event.event_no"}


class Events:
    """Event n is called `En`, and follows all events of its aggregate that have a lower number.

    `payload` is JSON without blanks or digits, in which %d stands for the number.
    """

    def __init__(self, aggregates=6, payload=f'{{"n":%d,"padding":"{PADDING}"}}'):
        self.aggregates, self.payload = aggregates, payload
        self._pattern = re.compile(re.escape(payload.encode()).replace(b"%d", rb"(\d+)") + rb"\Z")

    def aggregate_of(self, number):
        return number % self.aggregates

    def insert(self, numbers, dialect="postgres"):
        """The statement that writes them to waybill's own table. It may be repeated."""
        rows = ",".join(f"('E{n}', 'ORDER', '{self.aggregate_of(n)}', 'CHANGED', 'shop', 'MQ', 'orders', "
                        f"'{self.payload % n}')" for n in numbers)
        return f"INSERT INTO biz_outbox_event ({COLUMNS}) VALUES {rows} {ON_DUPLICATE[dialect]}"

    def put(self, url, numbers, *flags, **how):
        events = ({"event_no": f"E{n}", "aggregate_type": "ORDER", "aggregate_id": str(self.aggregate_of(n)),
                   "event_type": "CHANGED", "topic": "orders", "event_payload": json.loads(self.payload % n)}
                  for n in numbers)
        lines = "".join(json.dumps(event, separators=(",", ":")) + "\n" for event in events)
        return waybill("put", url, *flags, stdin=lines, **how)

    def parse_payload(self, line):
        """Reads a request's body, or a line of `stdout:?format=payload`."""
        found = self._pattern.search(line)
        if not found or not self._is_half_a_payload(line[:found.start()]):
            return Delivery(line, is_readable=False)
        number = int(found[1])
        return Delivery(number, self.aggregate_of(number), number)

    def _is_half_a_payload(self, text):
        """A relay that is killed may leave half a line, which the next delivery continues."""
        return not text or (self.payload % 0).encode().startswith(re.sub(rb"\d+", b"0", text))

    def parse_event(self, line):
        """Reads a line of `stdout:?format=event`, which also tells under which claim it was delivered."""
        event = json.loads(line)
        number = int(event["event_no"][1:])
        aggregate = self.aggregate_of(number)
        written = str(aggregate), json.loads(self.payload % number)
        claim = Claim(event["version"], event["locked_by"],
                      datetime.fromisoformat(event["last_publish_time"]).timestamp())
        return Delivery(number, aggregate, number, is_intact=(event["aggregate_id"], event["event_payload"]) == written,
                        claim=claim)
