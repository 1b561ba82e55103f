"""How tools/race reads a topic, checks it, and turns times into figures and a chart."""

import struct
import tempfile
import unittest
from pathlib import Path
from xml.etree import ElementTree

from tools.dev.races import chart, events, figures
from tools.dev.races.segments import Segment
from tools.dev.races.system import Failure

LATER = 5 + events.AGGREGATES  # the next event of the aggregate of event 5


def record(number, appended=1000):
    return (appended, b"%d" % events.aggregate(number), events.payload(number).encode(),
            b"id" + events.event_id(number).encode())


def varint(number):
    rest, encoded = (number << 1) ^ (number >> 63), b""
    while rest > 127:
        rest, encoded = rest >> 7, encoded + bytes([rest & 127 | 128])
    return encoded + bytes([rest])


def batch(appended, pairs, attributes=8):
    def sized(data):
        return varint(-1) if data is None else varint(len(data)) + data

    records = b"".join(sized(b"\0" + varint(70 * offset) + varint(offset) + sized(key) + sized(value) + b"\0")
                       for offset, (key, value) in enumerate(pairs))
    body = struct.pack(">ibIhiqqqhii", 0, 2, 0, attributes, len(pairs) - 1, 1, appended, 0, 0, 0, len(pairs)) + records
    return struct.pack(">qi", 0, len(body)) + body


class Reading(unittest.TestCase):
    def setUp(self):
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory()), "segment")

    def test_a_kafka_record_batch_is_counted_only_once_it_is_complete(self):
        first, second = batch(7, [(b"a", b"x" * 300), (None, b"y")]), batch(9, [(b"b", None)])
        segment = Segment(self.file)
        for size in range(len(first + second) + 1):
            self.file.write_bytes((first + second)[:size])
            self.assertEqual(segment.count(), 2 * (size >= len(first)) + (size == len(first + second)))
        self.assertEqual(list(segment.records()),
                         [(7, b"a", b"x" * 300, b"\0"), (7, b"", b"y", b"\0"), (9, b"b", b"", b"\0")])

    def test_compressed_batches_and_producer_timestamps_are_refused(self):
        for attributes in 0, 8 + 3:
            self.file.write_bytes(batch(7, [(b"a", b"x")], attributes))
            self.assertRaises(Failure, list, Segment(self.file).records())


class Verifying(unittest.TestCase):
    def test_every_generated_payload_is_256_bytes_long(self):
        self.assertEqual({len(events.payload(number)) for number in (0, 1023, 9_999_999)}, {256})

    def test_the_first_arrival_of_an_event_counts_and_order_is_checked_only_per_aggregate(self):
        arrivals = events.verify([record(6, 1000), record(5, 2000), record(6, 3000)], range(5, 7))
        self.assertEqual((arrivals.seconds(range(5, 7)), arrivals.repeats), ([2.0005, 1.0005], 1))

    def test_whitespace_added_by_jsonb_does_not_count_as_a_changed_payload(self):
        appended, key, value, headers = record(5)
        events.verify([(appended, key, value.replace(b":", b": "), headers)], range(5, 6))

    def test_missing_changed_and_reordered_events_are_each_reported(self):
        appended, key, value, headers = record(5)
        for words, records, expected in [
            ("1 of 2 events are missing, the first is 6", [record(5), record(5)], range(5, 7)),
            ("none of the expected", [record(4)], range(5, 6)),
            ("none of the expected", [(appended, key, b"", headers)], range(5, 6)),
            ("another payload", [(appended, key, value[:-1], headers)], range(5, 6)),
            ("another payload", [(appended, b"6", value, headers)], range(5, 6)),
            ("another payload", [(appended, key, value, b"")], range(5, 6)),
            (f"event 5 has arrived after event {LATER}", [record(LATER), record(5)], range(5, LATER + 1)),
        ]:
            with self.subTest(words), self.assertRaisesRegex(Failure, words):
                events.verify(records, expected)


def results():
    def rounds(*rows):
        return [dict(zip(("settled", "second_half", "relay_cpu", "repeats"), row, strict=False)) for row in rows]

    return figures.Results(400_000, "a machine", {"MySQL <9>": {
        "debezium": rounds((500, 1000, 8, 0), (900, 2000, 4, 0), (700, 4000, 5, 0)),
        "straight": rounds((5000, 1, 1, 2), (4000, 1, 1, 0), (12000, 1, 1, 3)),
        "file": rounds((), (3000, 1, 2, 0), ()),
    }})


class Computing(unittest.TestCase):
    def test_rates_are_computed_for_the_whole_run_and_for_its_second_half(self):
        arrivals = [18, 10, 17.5, 14, 16, 17]
        self.assertEqual(figures.rates(arrivals, None), {"settled": 6 / 8, "second_half": 3 / 2})
        self.assertEqual(figures.rates(arrivals, 22), {"settled": 6 / 12, "second_half": 3 / 2})
        self.assertEqual(figures.rates([1, 1], None), {"settled": 2000, "second_half": 1000})

    def test_latency_percentiles_are_computed_and_never_negative(self):
        self.assertEqual(figures.latencies([1] * 100, range(101, 1, -1)), {"p50_ms": 50_000, "p99_ms": 99_000})
        self.assertEqual(figures.latencies([2], [1]), {"p50_ms": 0, "p99_ms": 0})

    def test_ratios_compare_results_of_the_same_round_and_ignore_failed_rounds(self):
        for contender, name, expected in [("straight", "settled", 5000), ("straight", "rate_ratio", 3),
                                          ("straight", "cpu_ratio", 0.2), ("straight", "repeats", 5),
                                          ("file", "rate_ratio", 1.5), ("file", "p50_ms", None)]:
            self.assertEqual(results().summary("MySQL <9>", contender, name), expected)
        self.assertRegex(results().tables(), r"rounds that passed +\| +3 of 3 \| +3 of 3 \| +1 of 3 \|")

    def test_without_debezium_there_are_no_ratios(self):
        alone = results()
        del alone.rounds["MySQL <9>"]["debezium"]
        self.assertNotIn("Debezium's", alone.tables())

    def test_results_survive_a_round_trip_through_json(self):
        self.assertEqual(figures.Results.from_json(results().to_json()), results())
        self.assertEqual(figures.Results.from_json(results().to_json().replace("settled", "sustained")), results())
        for text in "", "[]", '{"events": 1}', '{"events": 1, "setting": "", "rounds": {"a": 1}}':
            self.assertRaises(Failure, figures.Results.from_json, text)

    def test_the_chart_shows_waybills_rates_until_acknowledgement_and_debeziums_rate_in_the_second_half(self):
        svg = ElementTree.fromstring(chart.draw(results()))
        widths = [float(bar.get("width")) for bar in svg.findall("{*}rect")]
        self.assertEqual([round(5000 * width / widths[0]) for width in widths], [5000, 3000, 2000])
        self.assertLessEqual({"MySQL <9>", "5,000", "3,000", "2,000"}, {text.text for text in svg.findall("{*}text")})


if __name__ == "__main__":
    unittest.main()
