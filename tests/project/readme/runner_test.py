"""The runner of pages notices what is wrong with a page, and overlooks only what differs from run to run."""

import socket
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from tests.project.readme.addresses import Addresses, ports_of, stand_ins_of
from tests.project.readme.blocks import Fault, parse_blocks
from tests.project.readme.comparison import matches, matching_start
from tests.project.readme.transcripts import only_reads, steps_of

HOST = socket.gethostname()


def steps(label, text):
    return steps_of(parse_blocks(f"```{label}\n{text}\n```\n"))


class Comparison(unittest.TestCase):
    def test_times_hosts_and_ids_in_a_pages_output_are_ignored_when_comparing(self):
        for shown, real in [
            ("2026-11-30T17:38:00.123456Z info ready", "2027-01-02T03:04:05.000001Z info ready"),
            ("pending   1  oldest 2s ago", "pending 1 oldest 1m 5s ago"),
            ("2026-11-30 ORDER_PAID 3", "2027-01-02 ORDER_PAID 3"),
            ("refused after 0 ms", "refused after 12 ms"),
            ('{"age_s":2,"dead":0}', '{"age_s":31,"dead":0}'),
            ("app-1:12:30b85a0b 1 app-1 12", f"{HOST}:34567:5ec41494 1 {HOST} 34567"),
            ("id 0b9e7c1a-1111-4222-8333-444455556666", "id ffffffff-aaaa-4bbb-8ccc-ddddeeeeffff"),
            (f"whsec_{'A' * 32}", f"whsec_{'b+' * 16}="),
            ("+----+", "+--------+"),
            ("a … d", "a b c d"), ("a … d", "a d"), ("/…/x", "/tmp/y/x"),
            ("a\n…\nd", "a\nb\n\nc\nd"), ("a\n…", "a"),
        ]:
            with self.subTest(shown):
                self.assertTrue(matches(shown.splitlines(), real.splitlines()))

    def test_counts_states_and_words_in_a_pages_output_must_match(self):
        for shown, real in [
            ("delivered 1, failed 0", "delivered 2, failed 0"),
            ("pending 1 …", "pending 12 oldest"),
            ("1 dead", "2 dead"), ("3 messages", "4 messages"), ("2 succeeded", "3 succeeded"),
            ("E1 pending 2026-11-30 17:38:00", "E1 failed 2026-11-30 17:38:00"),
            ("2026-11-30 17:38:00 3", "2026-11-30 17:38:00 4"),
            ("oldest 2s ago", "oldest never ago"),
            ('{"cents":5990}', '{"cents":5991}'),
            ("HTTP 500", "HTTP 503"), ("a b", "ab"), ("a.c", "abc"),
            ("", "a"), ("a", ""), ("a", "a\nb"), ("a\nb", "b\na"), ("a\n…\nd", "a\nd\ne"), ("a…d", "a\nd"),
        ]:
            with self.subTest(shown):
                self.assertFalse(matches(shown.splitlines(), real.splitlines()))

    def test_shown_lines_can_match_the_start_of_a_longer_output(self):
        self.assertEqual(matching_start(["a"], ["a", "b"]), 1)
        self.assertEqual(matching_start(["…", "b"], ["a", "b", "b"]), 2)
        self.assertIsNone(matching_start(["b"], ["a", "b"]))


class Transcripts(unittest.TestCase):
    def test_a_command_may_continue_with_a_backslash_or_a_here_document(self):
        found = steps("console", "$ a \\\n  b\nout\n$ c <<'END'\n$ d\nEND\n$ e")
        self.assertEqual([(step.line, step.text, step.shown) for step in found],
                         [(2, "a \\\n  b", ["out"]), (5, "c <<'END'\n$ d\nEND", []), (8, "e", [])])

    def test_only_read_only_commands_may_be_run_again(self):
        for command in ("waybill list --json | jq '.a > 1'", "A=b waybill stats", "curl -s URL", "kcat -b B -C -e",
                        "sqlite3 a.db 'SELECT 1; SELECT 2'"):
            self.assertTrue(only_reads(command), command)
        for command in ("waybill retry --all", "cat a | waybill put", "cat > a <<END", "curl URL \\\n -d x", "ls; rm a",
                        "curl -sX POST URL", "sqlite3 a.db 'INSERT INTO a SELECT 1'", "kcat -b B -P"):
            self.assertFalse(only_reads(command), command)

    def test_malformed_blocks_are_refused(self):
        for label, text in [("console", "a"), ("console runing", "$ a"), ("console running", "$ a\n$ b"),
                            ("console stopped", "a"), ("console", "$ a <<END"), ("output", "a")]:
            with self.subTest(label), self.assertRaises(Fault):
                steps(label, text)


class Swapping(unittest.TestCase):
    def test_an_example_address_without_a_local_stand_in_is_refused(self):
        for address in ("https://hooks.example.com/in", "db.example.com", "db.example.com:3307", "http://a@example.com",
                        "x.db.example.com:3306", "db.example.com:33060"):
            with self.subTest(address), self.assertRaises(Fault):
                stand_ins_of(steps("sh", f"echo {address}"))
        self.assertEqual(stand_ins_of(steps("sh", "echo ann@example.com '*.example.com' //a@db.example.com:3306/b")),
                         ["db.example.com:3306"])

    def test_ports_in_a_page_are_mapped_to_real_ones_and_back(self):
        self.assertEqual(ports_of(steps("sh", "a --listen 8080 http://127.0.0.1:9000/ 127.0.0.1:0 --batch 1000")),
                         {"8080", "9000"})
        addresses = Addresses({"9000": "61234"})
        self.assertEqual(addresses.real("127.0.0.1:9000 19000 0.9000"), "127.0.0.1:61234 19000 0.9000")
        self.assertEqual(addresses.shown("port 61234"), "port 9000")


class Running(unittest.TestCase):
    PAGE = """\
```console
$ mkdir a && cd a && export NAME=ann
$ mkfifo pipe
```
```console running
$ trap 'echo bye; exit' INT; echo "hello $NAME"; while read -r line; do echo "got $line"; done <>pipe
hello ann
```
```sh
echo 1 > pipe
```
```console continued
got 1
```
```console stopped
^C
bye
```
```python
print(6 * 7)
```
```output
42
```
"""

    def complaint(self, text):
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "page.md").write_text(text)
            done = subprocess.run([sys.executable, "-B", Path(__file__).with_name("run_blocks.py"), "page.md", folder],
                                  cwd=folder, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode != 0, bool(done.stderr))
        return done.stderr

    def test_a_page_whose_examples_are_right_passes(self):
        self.assertEqual(self.complaint(self.PAGE), "")

    def test_a_page_with_a_wrong_example_fails_and_names_the_line(self):
        self.assertRegex(self.complaint(self.PAGE.replace("42", "43")),
                         r"(?s)page.md:19: .*--- expected\n43\n--- real\n42\n")
        self.assertIn("page.md:15: ", self.complaint(self.PAGE.replace("^C\nbye", "^C\nfarewell")))
        self.assertIn("page.md:2: ", self.complaint("```console running\n$ echo a\nb\n```\n"))
        self.assertIn("page.md:1: exit status 1", self.complaint("```sh\nfalse\ntrue\n```\n"))


if __name__ == "__main__":
    unittest.main()
