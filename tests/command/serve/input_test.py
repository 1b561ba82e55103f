"""Events in files as people have them, through `put` (file and pipe) and `serve`."""

import contextlib
import csv
import gzip
import io
import itertools
import json
import lzma
import os
import random
import re
import signal
import sqlite3
import subprocess
import unittest

from tests.command.serve.server import PATIENCE, WAYBILL, Server, World, event, eventually

SEED = int(os.environ.get("WAYBILL_TEST_SEED", "1"))
COLUMNS = ["event_no", "aggregate_type", "aggregate_id", "event_type", "event_payload", "topic"]
HEADER = ",".join(COLUMNS) + "\n"
AWKWARD = [*"\"\\,;|\t\n{}[]:'é中😀a7", "\r\n", "\n{", "x y", "\\n", "//"]
ANY = "application/octet-stream"


def quoted(value):
    return json.dumps(value, ensure_ascii=False)


def random_rows(chance, name):
    def text():
        return "".join(chance.choices(AWKWARD, k=chance.randint(1, 6))) + "."

    def payload():
        return chance.choice([quoted({text(): [{}, text()]}), quoted("a" + text()), "[1.50, 1e400]", "9" * 30, "null"])

    first = (f"{name}-0", "A", "007", "T", r'{"a":"\""}', None)  # shows the dialect of tab-separated text
    return [first] + [(f"{name}-{n}", "A", "i" + text(), "T", payload(), chance.choice([None, "t" + text()]))
                      for n in range(1, 6)]


def objects(rows, keys=COLUMNS, gap="", more=""):
    def members(row):
        return (f'{gap}"{key}": {row[at] if at == 4 else quoted(row[at])}' for at, key in enumerate(keys))

    return ["{" + more + ",".join(members(row)) + gap.rstrip(" ") + "}" for row in rows]


def cloudevents(rows, gap=""):
    return objects(rows, ["id", "aggregatetype", "aggregateid", "type", "data", "topic"], gap,
                   '"specversion":"1.0","source":"s",')


def table(rows, header=COLUMNS, **dialect):
    text = io.StringIO()
    csv.writer(text, **dialect).writerows([header, *rows])
    return text.getvalue()


def mysql_batch(rows):
    escapes = str.maketrans({"\\": r"\\", "\t": r"\t", "\n": r"\n", "\r": r"\r"})
    return "".join("\t".join((cell or "NULL").translate(escapes) for cell in row) + "\n" for row in [COLUMNS, *rows])


FRAMINGS = {
    "lines": lambda rows, end: end.join(objects(rows)),
    "commas": lambda rows, end: "".join(one + "," + end for one in objects(rows)),
    "glued": lambda rows, end: "".join(objects(rows)),
    "marks": lambda rows, end: (end + "\ufeff").join(objects(rows)),
    "sequence": lambda rows, end: "".join("\x1e" + one + end for one in objects(rows)),
    "pretty": lambda rows, end: end.join(objects(rows, gap=end + "  ")),
    "array": lambda rows, end: "[" + ",".join(objects(rows)) + "]",
    "arrays": lambda rows, end: "[]" + "".join(f"[{end}{one},{end}]{end}" for one in objects(rows, gap=end)),
    "camel case": lambda rows, end: end.join(objects(rows, [key.title().replace("_", "") for key in COLUMNS])),
    "mixed": lambda rows, end: end.join(cloudevents(rows[:3], end) + objects(rows[3:])),
    "batch": lambda rows, end: "[" + ("," + end).join(cloudevents(rows)) + "]",
    "csv": lambda rows, end: table(rows[:2]) + "\ufeff" + table([row[::-1] for row in rows[2:]], COLUMNS[::-1]),
    "excel": lambda rows, end: f"sep=;{end}Orders;;{end}" + table(
        [(*row, "x", "") for row in rows] + [[""] * 8],
        [key.upper().replace("_", " ") for key in COLUMNS] + ["Note", ""],
        delimiter=";"),
    "powershell": lambda rows, end: "#TYPE Object" + end + table(rows, quoting=csv.QUOTE_ALL, lineterminator=end),
    "tsv": lambda rows, end: table(rows, delimiter="\t"),
    "mysql": lambda rows, end: mysql_batch(rows),
}


def lines(*events):
    return "".join((one if isinstance(one, str) else quoted(one)) + "\n" for one in events).encode()


class Input(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def put(self, data, *words, status=0, pipe=False):
        (self.world.folder / "input").write_bytes(data)
        done = subprocess.run([WAYBILL, "put", "--store", "sqlite:events.db", *words, "-" if pipe else "input"],
                              cwd=self.world.folder, input=data if pipe else b"", capture_output=True, check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done.stderr.decode()

    def stored(self, columns, like="%"):
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db", timeout=PATIENCE)) as database:
            return database.execute(f"SELECT {columns} FROM biz_outbox_event WHERE event_no LIKE ? ORDER BY id",
                                    [like]).fetchall()

    def numbers(self):
        return " ".join(number for number, in self.stored("event_no"))

    def start_put(self, *words):
        put = self.world.start(WAYBILL, "put", "--store", "sqlite:events.db", *words, stdin=subprocess.PIPE,
                               stderr=subprocess.PIPE, bufsize=1)
        self.addCleanup(put.stderr.close)
        self.addCleanup(put.stdin.close)
        return put

    def test_any_form_of_the_same_events_gives_the_same_events_in_the_same_order(self):
        chance, server = random.Random(SEED), Server(self.world)
        for (name, framing), turn in itertools.product(FRAMINGS.items(), range(5)):
            rows = random_rows(chance, f"{name}{turn}")
            mark, encoding = chance.choice(["", "\ufeff"]), chance.choice(["8", "8", "16-le", "16-be", "32-le"])
            data = (mark + framing(rows, chance.choice(["\n", "\r\n", "\r"]))).encode("utf-" + encoding)
            cut = chance.randrange(len(data))
            data = chance.choice([data, gzip.compress(data[:cut]) + gzip.compress(data[cut:])])
            with self.subTest(name, turn=turn, seed=SEED):
                if turn == 0:
                    self.put(data, pipe=chance.random() < 0.5)
                else:
                    status, answer = server.post(data, ANY)
                    self.assertEqual(status, 200, answer)
                self.assertEqual(self.stored(",".join(COLUMNS), f"{name}{turn}-%"), rows)

    def test_nothing_is_stored_of_a_file_whose_form_is_refused(self):
        good = [json.dumps(event(number)) for number in range(3)]
        text, rows = lines(*good), HEADER + "E1,A,1,T,{},\n"
        pretty = json.dumps(event(1), indent=2) + "\n"
        server = Server(self.world)
        for cause, data in {
            "--encoding": text + b"\n" * 70000 + quoted(event(9)).encode("cp1252"),
            "not UTF-8": (rows + "E2,A,é,T,{},").encode("cp1252"),
            "cut short": gzip.compress(text)[:-3],
            "inside a character": text.decode().encode("utf-16")[:-1],
            "mixed": text + good[0].encode("utf-16-le"),
            "no end": "[" + ",\n".join(good),
            "comment": f"[{good[0]},\n// it's off\n{good[1]}]",
            "too early": pretty + pretty[:-2],
            "not closed": rows + 'E2,A,1,T,{},"t\nE3,A,1,T,{},"t"\n',
            "double the quotes": rows + 'E2,A,1,T,[1,2],t',
            "day and month": rows.replace("topic", "create_time") + "E2,A,1,T,{},01/02/2026",
            "count of days": rows.replace("topic", "create_time") + "E2,A,1,T,{},46356.7347",
            "'30/11/26' has day": rows.replace("topic", "create_time") + "E2,A,1,T,{},30/11/26",
            "'11.30.2026' has day": rows.replace("topic", "create_time") + "E2,A,1,T,{},11.30.2026",
            "--backslash": rows.replace(",", "\t") + "E2\tA\t1\tT\t{}\tC:\\temp",
            "lacks event_type": rows.replace("event_type", "kind"),
            "under a header": "E1,A,1,T,{}\nE2,A,1,T,{}\n",
            "xz -dc": lzma.compress(text, preset=0),
            "xlsx": b"PK\x03\x04" + text,
        }.items():
            with self.subTest(cause):
                body = data if isinstance(data, bytes) else data.encode()
                self.assertRegex(self.put(body, "--batch", "1", status=3), rf"\A.*nothing is stored.*{cause}.*\n\Z")
                status, answer = server.post(body, ANY)
                self.assertEqual((status, self.numbers()), (400, ""))
                self.assertIn(cause, answer["error"]["message"])

    def test_the_encoding_and_backslash_handling_of_input_can_be_specified(self):
        def row(number):
            return (HEADER + f"E{number},A,1,T,{{}},€\\t.").replace(",", "\t")

        self.put(row(1).encode("cp1252"), "--encoding", "windows-1252", "--backslash", "text")
        server = Server(self.world)
        server.post(row(2).encode("cp1252"), 'text/csv; Charset="Windows-1252"; backslash=escape')
        server.post(lines(event(3, topic="€")), "application/json; charset=ISO-8859-1")
        self.assertEqual(self.stored("topic"), [("€\\t.",), ("€\t.",), ("€",)])

    def test_times_and_numbers_are_accepted_in_the_formats_of_common_exports(self):
        times = ["2026-11-30 17:38:00.000000", "2026/11/30 17:38", "2026-11-30 18:38:00+01", "2026-11-30T12:08:00-0530",
                 "2026-11-30 17:38:00 UTC", 1796060280, "1796060280000000", "/Date(1796060280000)/",
                 "30.11.2026 17:38", "30 Nov 2026 17:38", "November 30, 2026 5:38 PM", "Mon, 30 Nov 2026 17:38:00 GMT"]
        said = self.put(lines(*(event(at, create_time=time, event_version="2", max_retry_count=3.0, aggregate_id=7.0,
                                      event_headers='{"a":1}') for at, time in enumerate(times))))
        self.assertEqual(said.count("read as UTC"), 1)
        self.assertEqual(self.stored("create_time, event_version, max_retry_count, aggregate_id, event_headers"),
                         [(1796060280000000, 2, 3, "7", '{"a":1}')] * len(times))
        wrong = lines(event(20, event_version=2.5), event(21, event_version="2.000"), event(22, aggregate_id=9.1e15))
        self.assertIn("3 refused", self.put(wrong, "--skip-errors", status=3))

    def test_csv_dates_in_regional_formats_are_accepted_if_unambiguous(self):
        times = ["30/11/2026 17:38", "11/30/2026 5:38:00 PM", "30-11-2026 18:38+01", "30-Nov-2026 17:38",
                 "11/11/2026 17:38", "1.12.2026 17:38"]
        self.put((HEADER.replace("topic", "create_time,event_version") +
                  "".join(f"E{at},A,1,T,{{}},{time},1.2E+01\n" for at, time in enumerate(times))).encode())
        self.assertEqual(self.stored("create_time, event_version"),
                         [((1796060280 + 86400 * days) * 1_000_000, 12) for days in (0, 0, 0, 0, -19, 1)])

    def test_suspicious_input_is_stored_as_given_with_a_warning(self):
        self.assertRegex(self.put(lines(event(1, "7 ", event_payload="[1]"))), "aggregate_id .* blank.*\n.*as a string")
        self.put(lines(event(2, event_payload="[1]")), "--decode-payload")
        self.assertEqual(self.stored("aggregate_id, event_payload"), [("7 ", '"[1]"'), ("1", "[1]")])
        self.assertIn("gone", self.world.waybill("put", store="memory:").stderr)
        server = Server(self.world)
        self.assertEqual(server.post(HEADER.replace("topic", "tpoic") + "E3,A,1,T,1,t", "text/csv")[0], 201)
        self.assertIn("did you mean 'topic'", server.headers["Waybill-Warning"])

    def test_a_truncated_line_does_not_affect_the_other_lines(self):
        whole = json.dumps(event(0, event_payload=[{"a": '\\"'}, {}]))
        torn = [whole[:end] for end in range(1, len(whole))] + [whole + ',"remark":"r"}', "[INFO] ready", "// note"]
        said = self.put(lines(*(one for at, bad in enumerate(torn) for one in (bad, event(at + 1)))), "--skip-errors",
                        status=3)
        self.assertIn(f"{len(torn)} inserted, 0 duplicates, 0 conflicts, {len(torn)} refused", said)

    def test_put_refuses_or_stops_at_an_event_that_would_overtake_a_refused_one(self):
        data = lines(event(1), event(2, event_payload=float("nan")), event(3, "other"), event(4), event(5))
        self.assertIn("stopped at line 2", self.put(data, "--stop-on-error", status=3))
        self.put(lines(event(1, topic="conflict"), event(9)), "--stop-on-error", status=3)
        self.put(lines(event(0), event(0, topic="conflict"), event(9)), "--stop-on-error", status=3)
        self.assertEqual(self.numbers(), "E1 E0")
        self.assertEqual(re.findall(r"(E\d) is refused too", self.put(data, status=3)), ["E4", "E5"])
        self.assertEqual(self.numbers(), "E1 E0 E3")

    def test_put_stores_or_refuses_each_line_from_a_pipe_without_waiting_for_the_end_of_input(self):
        put = self.start_put("--skip-errors")
        put.stdin.write('{"event_no":\n')
        self.assertIn("line 1: ", put.stderr.readline())
        for number, indent in enumerate([None, 2]):
            put.stdin.write(json.dumps(event(number), indent=indent) + "\n")
            eventually(lambda number=number: self.numbers().endswith(f"E{number}"))

    def test_put_stores_each_row_of_a_table_from_a_pipe_as_it_comes(self):
        put = self.start_put()
        put.stdin.write(HEADER)
        for number in range(3):
            put.stdin.write(f"E{number},A,1,T,1,t\n")
            eventually(lambda number=number: self.numbers().endswith(f"E{number}"))
        put.stdin.write('E3,A,1,T,1,t\nE4,A,1,T,"1')
        put.stdin.close()
        self.assertIn("only the rows before this one are stored: line 6", put.stderr.read())
        self.assertEqual((put.wait(PATIENCE), self.numbers()), (3, "E0 E1 E2 E3"))

    def test_put_stores_the_whole_lines_in_its_pipe_before_a_signal_ends_it(self):
        for name in ("SIGTERM", "SIGHUP"):
            put = self.start_put()
            put.stdin.write(f"{HEADER}{name}-0,A,1,T,1,t\n")
            eventually(lambda name=name: self.numbers().endswith(f"{name}-0"))
            put.send_signal(signal.SIGSTOP)
            os.waitpid(put.pid, os.WUNTRACED)
            put.stdin.write("".join(f"{name}-{number},A,1,T,1,t\n" for number in range(1, 251)) + "torn,A,1,T,12")
            put.send_signal(signal.Signals[name])
            put.send_signal(signal.SIGCONT)
            self.assertIn("251 inserted", put.stderr.read())
            self.assertEqual(put.wait(PATIENCE), -signal.Signals[name])
            self.assertEqual(self.numbers().split()[-1], f"{name}-250")

    def test_put_says_that_a_repeated_event_was_cancelled_and_refuses_another_time_for_it(self):
        reminder = lines(event(1, next_retry_time="2200-01-01T00:00:00Z"))
        self.put(reminder)
        self.world.waybill("cancel", "E1")
        self.assertRegex(self.put(reminder), "E1 of line 1 was cancelled.*\n.*0 duplicates.*1 cancelled earlier")
        self.assertIn("next_retry_time differs", self.put(reminder.replace(b"2200", b"2201"), status=3))

    def test_put_stores_nothing_of_a_long_json_array_from_a_pipe_if_its_end_is_missing(self):
        data = json.dumps([event(number, event_payload="x" * 60000) for number in range(25)]).encode()
        self.put(data[:-1], "--batch", "1", status=3, pipe=True)
        self.assertIn("25 inserted", self.put(data, pipe=True))

    def test_an_array_on_one_line_is_not_held_in_memory(self):
        megabyte = gzip.compress((json.dumps(event(1, event_payload="x" * 50000)) + ",").encode() * 20)

        def peak_kib(megabytes):
            # The array has no end, so no event is made: a sanitizer would hold on to their memory.
            (self.world.folder / "input").write_bytes(gzip.compress(b"[") + megabyte * megabytes)
            put = self.start_put("input")
            self.assertIn("no end", put.stderr.read())
            return os.wait4(put.pid, 0)[2].ru_maxrss

        self.assertLess(peak_kib(100) - peak_kib(1), 30000)

    def test_an_event_with_too_many_keys_is_refused(self):
        keys = {f"k{number}": 1 for number in range(100000)}
        cloudevent = {"specversion": "1.0", "id": "1", "source": "s", "type": "t"}
        said = self.put(lines(keys, {**cloudevent, **keys}), "--skip-errors", status=3)
        self.assertRegex(said, "line 1: unknown key 'k0'.*\nline 2: more than 20000 attributes")


if __name__ == "__main__":
    unittest.main(verbosity=2)
