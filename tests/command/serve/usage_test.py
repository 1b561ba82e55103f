"""What the command tells people about its options, and how it takes what they type."""

import gzip
import json
import os
import re
import subprocess
import unittest

from tests.command.serve.running import has
from tests.command.serve.server import PATIENCE, WAYBILL
from tests.command.serve.world import World, event


class UsageTest(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def call(self, *words, status=0, **variables):
        done = subprocess.run([WAYBILL, *words], cwd=self.world.folder, capture_output=True, text=True,
                              timeout=PATIENCE, env={**os.environ, "WAYBILL_STORE": "sqlite:events.db", **variables},
                              check=False)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def check_config(self, text, status=2):
        (self.world.folder / "a.toml").write_text(text + "\n", encoding="utf-8")
        return self.call("relay", "--config", "a.toml", "--to", "stdout:", "--check", status=status).stderr

    def verbs(self):
        return re.findall(r"^  (?!waybill )([a-z]+) ", self.call("help").stdout, re.M)

    def test_help_and_the_man_page_list_the_same_groups_of_commands(self):
        groups = re.findall(r"^([A-Z][a-z ]+):\n  (?!waybill )", self.call("--help").stdout, re.M)
        self.assertGreater(len(groups), 4)
        self.assertEqual(len(set(groups)), len(groups))
        self.assertEqual(re.findall(r"^\.SH COMMANDS: (.*)", self.call("manual").stdout, re.M), groups)

    def test_help_texts_contain_no_raw_notation_of_the_argument_parser(self):
        helps = {verb: self.call(verb, "--help").stdout for verb in self.verbs()}
        for name, text in {**helps, "man page": self.call("manual").stdout}.items():
            self.assertNotRegex(text, r"(?m)[A-Z]:\{|Excludes:|Needs:|REQUIRED|Positionals| \.\.\.\]|^  --\S+ [A-Z]+=\d"
                                      r"|^  [A-Z_]+ TEXT|^  --.* \.\.\.", name)
        self.assertRegex(" ".join(helps["put"].split()),
                         r"--format FORMAT [^(]*\(auto, events or cloudevents\); default: auto --")
        self.assertRegex(helps["list"], r"--newest .*not with --group-by\n")

    def test_invalid_flags_get_error_messages_in_plain_sentences(self):
        for words, sentence in (("relay --order random", "--order must be none or aggregate, not 'random'"),
                                ("relay --drain=maybe", "--drain must be true or false, not 'maybe'"),
                                ("relay --batch 1 --batch 2", "--batch takes one value, but has several"),
                                ("relay --lease", "--lease needs a value"),
                                ("list --newest --group-by type", "--newest can't be used with --group-by"),
                                ("purge", "give the age of the events to purge")):
            self.assertIn(sentence, self.call(*words.split(), status=2).stderr)
        self.assertIn("a.toml:1: --order must be none or", self.check_config('order = "x"'))
        self.assertIn("WAYBILL_ORDER: --order must be none or", self.call("relay", status=2, WAYBILL_ORDER="x").stderr)

    def test_option_values_are_accepted_in_any_letter_case(self):
        self.world.put([event(1, event_payload={"a": 1})])
        self.check_config('order = "AGGREGATE"\ndead-head = "Skip"\npurge-after = "Never"', status=0)
        done = self.call("relay", "--to", "stdout:?format=PAYLOAD", "--drain", "--order", "Aggregate",
                         WAYBILL_LOG_FORMAT="JSON")
        self.assertEqual(json.loads(done.stdout), {"a": 1})
        self.assertEqual(json.loads(done.stderr.splitlines()[0])["level"], "info")
        if "subscriptions" in self.verbs():
            added = self.call("subscriptions", "ADD", "a", "--to", "stdout:", "--from", "START", "--json")
            self.assertEqual(json.loads(added.stdout)["name"], "a")
            self.check_config('[[subscription]]\nname="b"\nto="stdout:"\norder="AGGREGATE"\ndead_head="SKIP"', status=0)

    def test_a_toml_syntax_error_is_reported_with_advice(self):
        for cure, texts in {"straight quotes": ["order = aggregate", "order = none", "lease = 30s", "drain = True"],
                            "key is given twice": ["batch = 1\nbatch = 2"], "section is given twice": ["[relay]\n" * 2],
                            "single quotes": [rf'store = "sqlite:D:\{name}"' for name in ("Users", "data")],
                            "equals sign": ["batch: 1"], "not closed": ['owner = "a'], "begins with #": ["; note"],
                            "as a list": ['to = "a", "b"'], "has no value": ["batch ="]}.items():
            for text in texts:
                self.assertRegex(self.check_config(text), rf"a\.toml:{len(text.splitlines())}: .*{cure}")

    def test_a_toml_syntax_error_quotes_nothing_of_the_file(self):
        for text in ("token = 98765432109876543210", "token = tru98765", "token = 9.8765e999", "x98765 = 1\nx98765 = 2",
                     "[x98765]\n[x98765]", 'token = "98765', 'token = "a\\98765"', "token: 98765"):
            self.assertNotRegex(self.check_config(text), "9|8765")

    def test_deeply_nested_toml_is_refused_but_dots_and_brackets_in_strings_are_accepted(self):
        key = "a." * 100_000 + "a"
        for text in (f"{key} = 1", f"[{key}]", f"[[{key}]]", f"a = {{{key} = 1}}", '"a" . ' * 100_000 + "a = 1"):
            self.assertIn("a.toml:1: the line has more than 256 dots", self.check_config(text))
        for text in ("a = " + "[" * 100_000, "a = " + "{a = " * 100_000):
            self.assertIn("a.toml:1: brackets are nested", self.check_config(text))
        # The deepest file that both bounds let through must not overflow the stack.
        longest = "a." * 256 + "a"
        self.check_config(f"[{longest}]\n{longest} = [\n" + f"{{{longest} = [\n" * 127 + "]}" * 127 + "]")
        many = ".[{" * 20
        self.check_config(f"# it's {many}\ncritical = [\"\\\"{many}\", '{many}', '''\n{many}''', 'C:\\temp']", status=0)

    def test_manual_serve_and_keygen_print_json_with_the_json_flag_and_print_sql_ignores_it(self):
        lines = [json.loads(line) for line in self.call("manual", "--json").stdout.splitlines()]
        self.assertEqual([line["verb"] for line in lines], self.verbs())
        # SQL is no result, so a `json` that the configuration sets for all verbs must not spoil it.
        self.assertEqual(self.call("init", "--print-sql", "--json").stdout, self.call("init", "--print-sql").stdout)
        self.assertTrue(json.loads(self.call("serve", "--check", "--listen", "0", "--json").stdout)["ok"])
        server = self.world.start(WAYBILL, "serve", "--store", "sqlite:events.db", "--listen", 0, "--json", "--quiet",
                                  stdout=subprocess.PIPE)
        self.assertRegex(json.loads(server.stdout.readline())["listening"], r"^http://127\.0\.0\.1:[1-9]")
        if has("zmq+pub"):
            self.assertEqual(list(json.loads(self.call("keygen", "--json").stdout)), ["public", "secret"])
            keys = json.loads(self.call("keygen", "--json", "--out", "a.key").stdout)
            self.assertEqual(list(keys), ["public"])
            self.assertIn(f"public {keys['public']}\n", (self.world.folder / "a.key").read_text())

    def test_put_and_filters_read_the_same_unix_times(self):
        times = ("1700000000", "1700000000000", "1700000000000000", "@1700000000", "/Date(1700000000000)/")
        self.world.put([event(number, create_time=time) for number, time in enumerate(times)])
        for time in times:
            self.assertEqual(len(self.world.lines("list", "--since", time, "--until", "1700000000000001")), len(times))

    def test_put_refuses_a_huge_line_in_a_gzip_file_without_decompressing_all_of_it(self):
        line, mebibyte = json.dumps(event(1)).encode() + b"\n", gzip.compress(b"x" * 2**20)
        path = self.world.folder / "events.gz"
        for begin in (line + b'{"a":"', b'[{"a":"'):
            path.write_bytes(gzip.compress(begin) + mebibyte * 10_240 + b"damaged")
            self.assertRegex(self.call("put", path, status=3).stderr, "nothing is stored: .*far longer than any event")
        path.write_bytes(gzip.compress(line) + (mebibyte * 9 + gzip.compress(b"\n" + line)) * 6)
        self.assertIn("1 inserted, 6 duplicates, 0 conflicts, 6 refused",
                      self.call("put", "--skip-errors", path, status=3).stderr)


if __name__ == "__main__":
    unittest.main()
