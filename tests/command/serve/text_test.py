"""Text stays text: commands to copy find their event, logs can't be forged, secrets stay in, filters take what people
type."""

import contextlib
import json
import os
import random
import re
import shutil
import sqlite3
import subprocess
import unittest
from pathlib import Path
from urllib.parse import urlencode, urlsplit

from tests import ROOT
from tests.command.serve.server import (PATIENCE, WAYBILL, Receiver, Reply, Server, Shop, World, event, eventually,
                                        free_port, mysql_servers, stop)

AWKWARD = ["a", "A", "a ", " a", "[a]", "[a,A]", "{}", "%%", ".", "..", "-1", "--all", "--", "it's", 'a"b', "a\\",
           "\\'; SELECT 1; -- ", "$(touch ran)", "`touch ran`", "a;touch ran", "*", "~", "!!", "a/../b?c=d&e#f", "%2E+",
           "a\nb", "a\n", "-\t%s\r", "\x1b[2J\x9b", "\u202egnp.exe", "订单é😀", "http://u:p@h/" + "x" * 51]
STEERING = re.compile("[\0-\t\v-\x1f\x7f-\x9f\u202e]")
SECRET = "Xq7Zw9Kv3Lm5Np8Rs2Tu4Yb6"
COPY = """
import { asCommand, asCurl, asSql } from "./copies.js";
const [numbers, base] = JSON.parse(process.argv[1]);
console.log(JSON.stringify(numbers.map((n) => [asSql(n, "biz_outbox_event"), asCurl(n, base, false), asCommand(n)])));
"""


def lines(events):
    return "".join(json.dumps(one) + "\n" for one in events)


class InWorld(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def output(self, *command, stdin="", **environment):
        path = f"{Path(WAYBILL).parent}:{os.environ['PATH']}"
        done = subprocess.run(command, cwd=self.world.folder, input=stdin.encode(), capture_output=True,
                              timeout=2 * PATIENCE, env={**os.environ, "PATH": path, "no_proxy": "*", **environment})
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout.decode()

    def listed(self, *words, **more):
        text = self.world.waybill("list", "--json", *words, **more).stdout
        return [json.loads(line)["event_no"] for line in text.split("\n")[:-1]]


class Copies(InWorld):
    def copy_and_paste(self, store, clients, by_command):
        """Each command is a process, so only the numbers `by_command` go that way."""
        seed = int(os.environ.get("WAYBILL_TEST_SEED", random.getrandbits(32)))
        print("seed", seed)
        chance = random.Random(seed)
        numbers = AWKWARD + [f"{at}{''.join(chance.sample(AWKWARD[:-1], 3))}x" for at in range(4)]
        self.world.waybill("init", store=store)
        self.world.waybill("put", store=store, stdin=lines(event(at, at, event_no=n) for at, n in enumerate(numbers)))
        log = self.world.waybill("relay", "--to", "exec:false?other=reject", "--drain", store=store, status=3).stderr
        self.assertNotRegex(log + self.world.waybill("list", store=store).stdout, STEERING)
        server = Server(self.world, store=store)
        for script in ("dom.js", "events/copies.js"):
            shutil.copy(ROOT / "tools/waybill/dashboard" / script, self.world.folder)
        (self.world.folder / "package.json").write_text('{"type":"module"}')
        sql, curl, show = zip(
            *json.loads(self.output("node", "--input-type=module", "-e", COPY, json.dumps([numbers, server.url]))),
            strict=True)
        self.assertNotRegex("".join(sql + curl + show), STEERING)
        for client in clients:
            found = self.output(*client("\n".join(sql).replace("SELECT *", "SELECT aggregate_id")))
            self.assertEqual(re.findall(r"\d+", found), [str(at) for at in range(len(numbers))])
        answers = self.output("sh", "-ec", "curl " + " ".join(one.removeprefix("curl ") for one in curl))
        self.assertEqual([json.loads(line)["event_no"] for line in answers.split("\n")[:-1]], numbers)
        stop(server.process)
        environment = {"WAYBILL_STORE": store, "WAYBILL_MYSQL_PASSWORD": urlsplit(store).password or ""}
        for at in range(len(numbers))[by_command]:
            shell = "bash" if at % 2 or numbers[at].endswith("\n") else "sh"
            shown = self.output(shell, "-c", show[at], **environment)
            self.assertRegex(shown, rf"aggregate_id +{at}\n")
            self.assertNotRegex(shown, STEERING)
            advice = re.search("`(waybill retry [^`]*)`", shown)[1]
            self.assertEqual(self.output(shell, "-c", advice, **environment), "1 event requeued\n")
        self.assertEqual(self.listed("--status", "pending", store=store), numbers[by_command])
        self.assertFalse((self.world.folder / "ran").exists())

    def test_commands_copied_from_the_output_find_exactly_their_event_on_sqlite(self):
        file = "it's $(touch ran) a@b.db"
        self.copy_and_paste(f"sqlite:{file}", [lambda sql: ["sqlite3", file, sql]], slice(None))

    def test_commands_copied_from_the_output_find_exactly_their_event_on_mysql_in_any_session(self):
        sessions = ["", "SET NAMES latin1;", "SET NAMES utf8mb3; SET sql_mode='ANSI,NO_BACKSLASH_ESCAPES';"]
        for url in mysql_servers():
            with Shop(url, "text") as shop:
                clients = [lambda sql, one=one, shop=shop: shop.client(one + sql, shop.name) for one in sessions]
                self.copy_and_paste(shop.url, clients, slice(2, None, 14))

    def test_the_suggested_init_command_quotes_an_odd_store_path_correctly(self):
        for verb in ("doctor", "list"):
            file = f"{verb} $(touch ran);'.db"
            done = self.world.waybill(verb, store=f"sqlite:{file}?synchronous=full&indexes=lean", status=None)
            self.output("sh", "-c", re.search("waybill init --store .*", done.stdout + done.stderr)[0])
            self.assertTrue((self.world.folder / file).exists())


class Lines(InWorld):
    def relay_until_error(self, url, **environment):
        """All that others may see of a relay whose destination fails: ps, log and store."""
        self.world.put([event(1)])
        log = self.world.folder / "relay.log"
        with log.open("w") as stream:
            relay = self.world.start(WAYBILL, "relay", "--store", "sqlite:events.db", f"--to=order.*={url}",
                                     stderr=stream, env={**os.environ, "no_proxy": "", "NO_PROXY": "", **environment})
        eventually(lambda: " warning " in log.read_text())
        arguments = Path(f"/proc/{relay.pid}/cmdline").read_text()
        stop(relay)
        return arguments + log.read_text() + self.output("sqlite3", "events.db", ".dump")

    def test_the_error_for_a_mistyped_proxy_url_hides_its_password(self):
        address, proxy = f"http://127.0.0.1:{free_port()}/@me", f"htp://u:{SECRET} @127.0.0.1:x"
        refusal = self.world.waybill("relay", "--to", f"{address}?proxy={proxy}", "--drain", status=2).stderr
        seen = self.relay_until_error(address, http_proxy=proxy)
        self.assertIn("proxy: ", refusal)
        self.assertIn("http_proxy", seen)
        self.assertNotIn(SECRET, refusal + seen)

    def test_secrets_in_a_url_are_masked_even_if_the_receiver_echoes_them(self):
        moved = Reply(301, headers={"Location": "https://127.0.0.1/sesame/order.paid"})
        port = self.enterContext(Receiver(lambda _: moved)).port
        address = f"http://u:{SECRET}@127.0.0.1:{port}/sesame/{{topic}}?hide_path=yes"
        seen = self.relay_until_error(address, no_proxy="*")
        self.assertIn("301 to https://127.0.0.1/***", seen)
        self.assertNotRegex(seen, f"{SECRET}|sesame")

    def test_a_url_given_in_the_wrong_place_is_printed_without_its_password(self):
        url = f"mysql://u:{SECRET}@127.0.0.1/db"
        for words in ([url], ["list", url], ["list", "--limit", url], ["check", "--config", url]):
            done = self.world.waybill(*words, status=None)
            self.assertIn("u:***@", done.stdout + done.stderr)

    def test_a_row_of_an_existing_table_cannot_forge_a_log_line(self):
        for form in ("text", "json"):
            self.output("sqlite3", form, """
                CREATE TABLE domain_event_outbox (id INTEGER PRIMARY KEY, event_id TEXT, aggregate_type TEXT,
                    aggregate_id TEXT, event_name TEXT, payload TEXT, status INTEGER DEFAULT 0, create_time DATETIME,
                    update_time DATETIME);
                INSERT INTO domain_event_outbox (event_id) VALUES ('a\nforged\x1b[2J\x9b\u202e')""")
            store = f"sqlite:{form}?table=domain_event_outbox"
            self.world.waybill("init", store=store)
            log = self.world.waybill("relay", "--to", "stdout:", "--drain", "--log-format", form, store=store,
                                     status=3).stderr
            self.assertIn("forged", log)
            self.assertNotIn("\nforged", log)
            self.assertNotRegex(log, STEERING)

    def test_world_readable_secret_files_and_unknown_placeholders_get_a_warning(self):
        address = f"http://127.0.0.1:{free_port()}/{SECRET}?token_file=my token"
        for name, text in {"my token": SECRET, "c.toml": f'[[route]]\nto = "{address}"'}.items():
            (self.world.folder / name).write_text(text)
            (self.world.folder / name).chmod(0o644)
        cures = re.findall("chmod .*", self.world.waybill("relay", "--config", "c.toml", "--check").stderr)
        self.assertEqual(len(cures), 2)
        self.output("sh", "-ec", "\n".join(cures))
        self.assertNotIn("warning", self.world.waybill("relay", "--config", "c.toml", "--check").stderr)
        self.assertIn("warning {tpoic}", self.world.waybill("relay", "--to", "exec:true {tpoic}", "--drain").stderr)


class Filters(InWorld):
    def asked(self, server, **query):
        """The numbers; None when it is refused."""
        with contextlib.closing(server.connect()) as connection:
            connection.request("GET", "/api/v1/events?" + urlencode(query))
            answer = connection.getresponse()
            return None if answer.status == 400 else [one["event_no"] for one in json.load(answer)["events"]]

    def test_time_filters_accept_the_usual_spellings(self):
        times = ["29T23:59:59.9", "30T00:00:00", "30T17:37:59.9", "30T17:38:00"]
        self.world.put([event(at, create_time=f"2020-11-{time}Z") for at, time in enumerate(times)])
        server = Server(self.world)
        days = ["2020-11-30", "2020/11/30", "20201130", "30.11.2020", "30 Nov 2020", "November 30, 2020",
                "2020年11月30日"]
        moments = [f"{day} 17:38" for day in days] + [
            "2020-11-30T17:38", "2020-11-30 17:37:59,95", "2020-11-30 17:38:00 UTC", "2020-12-01 01:38:00+08",
            "2020-11-30 12:08:00 -0530", "2020-12-01T01:38:00 08:00", "20201130T173800Z", "Nov 30, 2020 5:38 PM",
            "Mon, 30 Nov 2020 17:38:00 GMT", "Mon Nov 30 17:38:00 UTC 2020", "1606757880", "1606757880000"]
        unclear = ["01/02/2020", "20-11-30", "30.11.20", "2020-02-30", "2020-11-30 17:38 CST", "2020-11-30 25:00", "5",
                   "1M", "2020-11-301"]
        cases = [(days, ["E1", "E2", "E3"]), (moments, ["E3"]), (["Today", "2h ago"], []), (unclear, None)]
        for texts, numbers in cases:
            for text in texts:
                self.assertEqual(self.asked(server, created_from=text), numbers, text)
        printed = re.findall(r"2020\S+ \S+", self.world.waybill("list").stdout)[-1]
        self.assertEqual(self.listed("--since", printed, TZ="EST5"), ["E3"])

    def test_filters_accept_statuses_in_any_case_and_aggregates_with_slashes(self):
        aggregates = [("shop/order", "1"), ("shop/order", "2/3"), ("a", "b/c"), ("a/b", "c")]
        self.world.put([event(at, key, aggregate_type=kind) for at, (kind, key) in enumerate(aggregates)])
        self.world.waybill("cancel", "--aggregate-type", "a/b", "--aggregate-id", "c")
        server = Server(self.world)
        for name, text, numbers in [("status", "FAILED, Canceled,in-progress", ["E3"]), ("aggregate", "a/b/c", ["E2"]),
                                    ("aggregate", "shop/order/2/3", ["E1"]), ("aggregate", "shop/order", ["E0", "E1"])]:
            self.assertEqual(self.listed(f"--{name}", text), numbers)
            self.assertEqual(self.asked(server, **{name: text}), numbers)
        self.world.waybill("cancel", "--status", ",", status=2)

    def test_list_streams_events_with_large_payloads_instead_of_loading_them_all_first(self):
        self.world.put(event(at) for at in range(51))
        with contextlib.closing(sqlite3.connect(self.world.folder / "events.db")) as file, file:
            file.execute("UPDATE biz_outbox_event SET event_payload = ?", [json.dumps("x" * 100_000)])
        lister = self.world.start(WAYBILL, "list", "--store", "sqlite:events.db", "--json", "--limit", 0,
                                  stdout=subprocess.PIPE)
        lister.stdout.readline()  # it waits at the full pipe, with what it has read so far
        self.world.waybill("cancel", "E50")
        self.assertIn("cancelled by hand", lister.stdout.readlines()[-1].replace("xx", ""))


if __name__ == "__main__":
    unittest.main()
