"""Python's own values, and the trace context. The vectors cover what all languages share."""

import dataclasses
import enum
import pickle
import sqlite3
import types
import unittest
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from uuid import UUID

import pydantic
import pydantic_core
import waybill
import waybill.testing
from opentelemetry import trace

from tests.integration.clients.python.support import event
from waybill import InvalidEventError, RawJSON

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"
PARENT = f"00-{TRACE}-00f067aa0ba902b7-01"


class Kind(str, enum.Enum):
    PAID = "ORDER_PAID"


@dataclasses.dataclass
class Line:
    price: Decimal
    size: enum.Enum


class InMemory(unittest.TestCase):
    def setUp(self):
        self.db = sqlite3.connect(":memory:")
        self.addCleanup(self.db.close)
        waybill.create_schema(self.db)

    def stored(self, new, **options):
        self.assertEqual(waybill.Outbox(**options).append(self.db, new).status, "inserted")
        return waybill.testing.events(self.db)[-1]

    def refused(self, new, field, says, **options):
        with self.assertRaisesRegex(InvalidEventError, says) as caught:
            waybill.Outbox(**options).append(self.db, new)
        self.assertEqual(caught.exception.field, field)
        self.assertEqual(waybill.testing.events(self.db), [])
        return caught.exception


class Values(InMemory):
    def test_values_without_a_json_type_get_their_portable_form(self):
        shanghai = timezone(timedelta(hours=8))
        data = [datetime(2030, 1, 31, 17, tzinfo=shanghai), datetime(2030, 1, 1, 0, 0, 0, 5, shanghai),
                date(2030, 1, 31), Decimal("1E+3"), UUID(int=1), types.MappingProxyType({"a": (1,)}),
                Line(Decimal("59.90"), enum.Enum("Size", "S M").M)]
        self.assertEqual(self.stored(event(data)).data, [
            "2030-01-31T09:00:00Z", "2029-12-31T16:00:00.000005Z", "2030-01-31", "1000",
            "00000000-0000-0000-0000-000000000001", {"a": [1]}, {"price": "59.90", "size": 2}])

    def test_a_str_payload_is_stored_as_a_json_string_and_raw_json_unchanged(self):
        self.assertEqual(self.stored(event('{"a":1}')).data, '{"a":1}')
        self.assertEqual(self.stored(event(RawJSON('{ "é": 1.0 }'.encode()))).raw_data, '{ "é": 1.0 }')
        self.assertEqual(self.stored(event(RawJSON("9" * 5000))).raw_data, "9" * 5000)

    def test_values_without_a_portable_form_are_refused(self):
        circle = []
        circle.append(circle)
        for data, says in ((float("nan"), "float"), ([Decimal("NaN")], "NaN"), (datetime(2030, 1, 1), "no time zone"),
                           ({1}, "type set"), (b"x", "type bytes"), ([RawJSON("1")], "type RawJSON"),
                           (circle, "deeper than 100"), ("\ud800", "UTF-8"), (RawJSON(b'"\xff"'), "UTF-8"),
                           (RawJSON("[" * 100_000), "deeper than 100")):
            with self.subTest(says):
                self.refused(event(data), "event_payload", f"event_payload is not valid JSON.*{says}")

    def test_fields_of_the_wrong_type_are_refused(self):
        for change, field in (({"aggregate": ("ORDER", 17.0)}, "aggregate_id"), ({"no": 5}, "event_no"),
                              ({"aggregate": ("ORDER", True)}, "aggregate_id"), ({"aggregate": "O1"}, "aggregate_type"),
                              ({"aggregate": ("ORDER", None)}, "aggregate_id"), ({"headers": [1]}, "event_headers"),
                              ({"no": None}, "event_no"), ({"id": "1"}, "id"), ({"id": True}, "id"),
                              ({"version": True}, "event_version"), ({"max_attempts": 5.0}, "max_retry_count"),
                              ({"version": 2**31}, "event_version"), ({"max_attempts": "5"}, "max_retry_count"),
                              ({"delay": 30}, "next_retry_time"), ({"delay": timedelta.max}, "next_retry_time"),
                              ({"not_before": datetime(2030, 1, 1)}, "next_retry_time")):
            with self.subTest(change):
                self.refused(dataclasses.replace(event(), **change), field, f"^event '\\w+': {field}")

    def test_enumerations_and_uuids_are_stored_as_their_text(self):
        stored = self.stored(waybill.Event("E1", ("ORDER", UUID(int=1)), Kind.PAID, None))
        self.assertEqual((stored.type, stored.aggregate_id), ("ORDER_PAID", str(UUID(int=1))))

    def test_the_outbox_applies_its_payload_limit_and_its_default_source_and_channel(self):
        error = self.refused(event("éé"), "event_payload", "is 6 bytes long, the limit is 5", max_payload=5)
        copy = pickle.loads(pickle.dumps(error))
        self.assertEqual((copy.field, str(copy)), (error.field, str(error)))
        stored = self.stored(event(channel="HTTP"), source="shop", channel="MAIL")
        self.assertEqual((stored.source, stored.channel), ("shop", "HTTP"))

    def test_the_default_event_number_is_a_uuid_7_that_a_copy_of_the_event_keeps(self):
        new = waybill.Event(aggregate=("ORDER", 1), type="ORDER_PAID", data=None)
        self.assertEqual(UUID(self.stored(new).no).version, 7)
        self.assertEqual(waybill.Outbox().append(self.db, dataclasses.replace(new)).status, "duplicate")
        self.assertRaisesRegex(TypeError, "by name", waybill.Event, ("ORDER", 1), "ORDER_PAID", {})

    def test_a_custom_encoder_serialises_every_payload_except_raw_json(self):
        class Paid(pydantic.BaseModel):
            model_config = pydantic.ConfigDict(serialize_by_alias=True)
            order_id: int = pydantic.Field(serialization_alias="orderId")
            lines: list[Line]

        paid = Paid(order_id=1, lines=[Line(Decimal("59.90"), Kind.PAID)])
        self.refused(event(paid), "event_payload", "without an encoder")
        for data, text in ((paid, paid.model_dump_json()), (paid.lines[0], '{"price":"59.90","size":"ORDER_PAID"}'),
                           ("1", '"1"'), (RawJSON(" 1"), " 1")):
            self.assertEqual(self.stored(event(data), encoder=pydantic_core.to_json).raw_data, text)

    def test_an_encoders_wrong_result_or_exception_is_reported_as_an_invalid_payload(self):
        for encoder, says in ((dict, "JSON text from the encoder, not dict"), (str, "not valid JSON"),
                              (lambda data: int(data["card"]), "the encoder raised ValueError$")):
            error = self.refused(event({"card": "secret"}), "event_payload", says, encoder=encoder)
        self.assertIsInstance(error.__cause__, ValueError)

    def test_is_waybill_table_is_true_for_every_table_of_the_schema_and_no_other(self):
        names = [name for name, in self.db.execute("SELECT name FROM sqlite_master WHERE type = 'table'")]
        self.assertEqual([name for name in [*names, "biz_order"] if not waybill.is_waybill_table(name)],
                         ["sqlite_sequence", "biz_order"])


class Tracing(InMemory):
    def span(self, trace_id=TRACE):
        state = trace.TraceState([("shop", "1")])
        context = trace.SpanContext(int(trace_id, 16), 0x00F067AA0BA902B7, False, trace.TraceFlags(1), state)
        return trace.use_span(trace.NonRecordingSpan(context))

    def test_the_current_spans_trace_context_is_added_to_the_event_headers(self):
        added = f'"traceparent":"{PARENT}","tracestate":"shop=1"'
        for headers, wanted in ((None, ""), ({}, ""), (RawJSON(' { "a": 1.0 } '), ' "a": 1.0 ,')):
            with self.span():
                stored = self.stored(event(headers=headers))
            self.assertEqual((stored.raw_headers.strip(), stored.trace_id), ("{" + wanted + added + "}", TRACE))

    def test_no_trace_context_is_added_without_a_current_span(self):
        stored = self.stored(event())
        self.assertEqual((stored.raw_headers, stored.trace_id), (None, None))

    def test_an_events_own_trace_context_is_not_overwritten(self):
        with self.span("1" * 32):
            by_header, by_id = self.stored(event(headers={"traceparent": PARENT})), self.stored(event(trace_id=TRACE))
        self.assertEqual((by_header.headers, by_header.trace_id), ({"traceparent": PARENT}, None))
        self.assertEqual((by_id.headers["traceparent"][3:35], by_id.trace_id), ("1" * 32, TRACE))

    def test_appending_an_event_again_under_another_trace_is_a_duplicate_and_not_a_conflict(self):
        new = event()
        with self.span():
            self.stored(new)
        with self.span("1" * 32):
            self.assertEqual(waybill.Outbox().append(self.db, new).status, "duplicate")

    def test_no_trace_context_is_added_to_headers_that_are_at_the_size_limit(self):
        headers = {"a": "x" * (65536 - 8)}
        with self.span():
            self.assertEqual(self.stored(event(headers=headers)).headers, headers)
