"""Marks in a payload and in each kind of secret show nowhere, and an erasure leaves no trace of an aggregate."""

import contextlib
import json
import os
import random
import re
import socket
import socketserver
import threading
import unittest
from pathlib import Path

from tests.command.privacy.case import WAYBILL, Case, Receiver, Reply, event, eventually, fetch, run, sql

SCHEMES = set(re.findall(r"[\w+]+(?=://)", run(WAYBILL, "urls").stdout))
PAYLOAD = {"phone": "MARK-0100", "street": "MARK of a long and winding road", "nick": "Zyxwv"}
PROGRAM = '#!/bin/sh\nenv > "$$"; mv "$$" "$1.variables"\ncat >&2\nexit 1\n'


class Echo(socketserver.BaseRequestHandler):
    """Plays a Redis or NATS server that refuses a login by quoting it. To other clients it is a broken server."""

    def handle(self):
        with contextlib.suppress(OSError):
            if self.server.greeting:
                self.request.sendall(self.server.greeting)
            quoted = re.sub(rb"[^\w-]+", b" ", self.request.recv(4096))
            self.request.sendall(b"-ERR '" + quoted + b"'\r\n")
            self.request.recv(4096)


def quoting(request):
    """Quotes the whole request, and then parts of it on their own."""
    if request.headers["ce-id"] == "other":
        return 204
    text = f"{request.path.split('/')[-1]} of {request.path}: no phone {PAYLOAD['phone']} for {PAYLOAD['nick']}; "
    return Reply(422, text + f"{request.headers['Authorization']} {request.headers['X-Key']} {request.body.decode()}")


class OnEveryStore:
    def echo_server(self, greeting=b""):
        server = self.stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo))
        server.greeting, server.daemon_threads = greeting, True
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.stack.callback(server.shutdown)
        return f"127.0.0.1:{server.server_address[1]}"

    def dump(self):
        """Returns all rows of a server's tables, or the bytes of a SQLite store's files."""
        if not self.server:
            return "".join(file.read_bytes().decode("latin-1") for file in self.folder.glob("store.db*"))
        schema = "current_schema()" if self.url.startswith("postgres") else "DATABASE()"
        tables = sql(self.url, f"SELECT table_name FROM information_schema.tables WHERE table_schema = {schema}")
        return str([[bytes(value) if isinstance(value, memoryview) else value for value in row]
                    for (table,) in tables for row in sql(self.url, f"SELECT * FROM {table}")])

    def assert_lacks(self, pattern, text, place):
        self.assertEqual(re.findall(f".{{0,80}}(?:{pattern}).{{0,40}}", text)[:3], [], place)

    def destinations(self, web):
        echo, nats = self.echo_server(), self.echo_server(b'INFO {"auth_required":true,"headers":true}\r\n')
        closed = self.stack.enter_context(socket.socket())
        closed.bind(("127.0.0.1", 0))
        nobody = f"127.0.0.1:{closed.getsockname()[1]}"
        urls = [f"{web}/hooks/MARK1key?query=code=MARKquery&header=X-Key:MARKheader&bearer_token=${{HOOK_TOKEN}}",
                web.replace("//", "//ann:MARKlogin@")
                + "/MARK-of-four-words?content_type=text/plain&template=MARKit{{topic}}",
                "exec:./fails route?format=payload", f"redis://ann:MARKredis@{echo}/s", f"nats://MARKnats@{nats}/s",
                f"amqp://ann:MARKamqp@{nobody}/", f"mqtt://ann:MARKmqtt@{nobody}/t", f"rocketmq://a:MARKmq@{nobody}/t",
                f"kafka://ann:MARKkafka@{nobody}/t?connect_timeout=1s", f"zmq+ack+ipc://{self.folder}/ack?required=a",
                f"sqs://{nobody}/123456789012/q?tls=no&region=us-east-1"]
        return [url for url in urls if url.split(":")[0].removesuffix("+ipc") in SCHEMES | {"exec"}]

    def test_no_mark_shows_while_all_transports_fail_and_an_erasure_leaves_none_of_the_payload(self):
        receiver = self.stack.enter_context(Receiver(quoting))
        (self.folder / "fails").write_text(PROGRAM)
        (self.folder / "fails").chmod(0o700)
        urls = self.destinations(receiver.url)
        config = "expand-env = true\n" + "".join(
            f'[[route]]\nmatch = "t{at}"\nto = "{url}"\n' for at, url in enumerate(urls))
        config += '[[subscription]]\nname = "own"\nto = "exec:./fails own"\nfrom = "start"\n'
        (self.folder / "a.toml").write_text(config)
        (self.folder / "a.toml").chmod(0o600)
        self.ask("subscriptions", "add", "crm", "--to", f"{receiver.url}/MARK2key", "--bearer-token", "MARKtoken")
        self.ask("rules", "order=none")
        relay, log, address = self.start(
            "relay", "-c", "a.toml", "--allow-destination", receiver.url, HOOK_TOKEN="MARKvariable", MINE="kept",
            WAYBILL_MYSQL_PASSWORD=os.environ.get("WAYBILL_MYSQL_PASSWORD", "" if self.server else "MARKmysql"),
            OTEL_EXPORTER_OTLP_HEADERS="key=MARKotel", WAYBILL_PUT_STORE="mysql://ann:MARKstore@127.0.0.1/shop",
            **({"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "MARKaws"} if "sqs" in SCHEMES else {}))
        self.put(*(event(f"E{at}", "ada", topic=f"t{at}", event_payload=PAYLOAD) for at in range(len(urls))))

        def untold():
            return [at for at in range(len(urls)) if not re.search(rf"warning \S*t{at}=", log.read_text())]

        eventually(lambda: not untold(), lambda: f"{untold()} in {log.read_text()}")
        eventually(lambda: "HTTP 422" in self.said("list", "--subscription", "crm"))
        eventually(lambda: "status 1" in self.said("list", "--subscription", "own"))
        views = {" ".join(words): self.said(*words) for words in (
            ("stats",), ("stats", "--json"), ("check",), ("doctor",), ("who",), ("list",), ("subscriptions", "list"),
            ("list", "--subscription", "crm"), ("list", "--subscription", "own"))}
        for path in "/metrics", "/check", *(f"/api/v1/{one}" for one in (
                "stats", "events", "events/E0", "events/E1", "events/E2", "groups", "subscriptions")):
            views[path] = fetch(address + path)[1]
        views["ps"] = Path(f"/proc/{relay.pid}/cmdline").read_text()
        for name in "route", "own":
            views[name] = (self.folder / f"{name}.variables").read_text()
            self.assertIn("MINE=kept", views[name])
        views["log"] = log.read_text()
        for place, text in views.items():
            self.assert_lacks("MARK", text, place)
        self.assertIn("Zyxwv", views["/api/v1/events/E0"])  # A short word stays, so the erasure has to find it.

        self.assertIn("still owed", self.ask("purge", "--aggregate", "USER/ada", status=1).stderr)
        self.put(event("other", "grace", topic="t2", event_payload={"phone": "KEEP-0199"}))
        result = json.loads(self.ask("purge", "--aggregate", "USER/ada", "--unfinished", "--json").stdout)
        self.assertEqual((result["purged"], result["left"]), (len(urls), 0))
        self.assertIsNone(relay.poll())
        # An error that the relay had not yet recorded is written after the erasure, so that is run again.
        relay.terminate()
        relay.wait()
        self.ask("purge", "--aggregate", "USER/ada")
        self.assert_lacks("MARK-0100|MARK of a|Zyxwv|USERada|'ada'", self.dump(), "store")
        self.assertIn("KEEP-0199", self.dump())
        self.assertEqual(json.loads(self.ask("stats", "--json").stdout)["purged"], len(urls))

    def test_an_erasure_finds_its_events_among_many_and_in_the_archive_while_a_relay_delivers(self):
        chance = random.Random(1)
        people = ["ada", "ADA", "ada/2", "grace"]

        def events(first):
            return [event(f"E{at}", who := chance.choice(people),
                          event_payload={"text": ("MARK" if who == "ada" else "KEEP") * chance.choice((2, 40, 2000))})
                    for at in range(first, first + 1200)]

        old, new = events(0), events(1200)
        self.put(*old)
        self.ask("relay", "--to", "stdout:", "--drain")
        self.ask("archive", "--older-than", "0s")
        self.put(*new)
        self.start("relay", "--to", "stdout:")
        hers = sum(one["aggregate_id"] == "ada" for one in old + new)
        words = "purge", "--aggregate", "USER/ada", "--unfinished", "--json"
        self.assertEqual(json.loads(self.ask(*words, "--dry-run").stdout)["purged"], hers)
        self.assertEqual(json.loads(self.ask(*words).stdout)["purged"], hers)
        self.assert_lacks("MARK", self.dump(), "store")
        stats = json.loads(self.ask("stats", "--json").stdout)
        self.assertEqual((stats["purged"], stats["archived"] + sum(stats["by_status"].values())), (hers, 2400 - hers))


class OnSqlite(OnEveryStore, Case):
    def test_a_file_with_rowids_that_a_rewrite_could_change_is_left_to_its_operator(self):
        self.put(event("E1", "ada"))
        self.assertNotIn("VACUUM", self.ask("purge", "--aggregate", "USER/ada", "--unfinished").stdout)
        sql(self.url, "CREATE TABLE readings (value TEXT)")
        sql(self.url, "INSERT INTO readings (rowid, value) VALUES (7, 'a')")
        self.assertIn("VACUUM", self.ask("purge", "--aggregate", "USER/ada").stdout)
        self.assertEqual(sql(self.url, "SELECT rowid FROM readings"), [(7,)])

    def test_an_event_that_a_foreign_key_protects_stays_and_the_command_fails(self):
        self.put(event("E1", "ada"), event("E2", "ada"))
        sql(self.url, "CREATE TABLE notes (id INTEGER PRIMARY KEY REFERENCES biz_outbox_event (id))")
        sql(self.url, "INSERT INTO notes VALUES (1)")
        done = self.ask("purge", "--aggregate", "USER/ada", "--unfinished", status=1)
        self.assertRegex(done.stdout + done.stderr, "(?s)1 event purged.*1 event could not be purged")

    def test_a_programs_quotation_of_bytes_is_masked_and_bytes_that_are_no_base64_fail_as_usual(self):
        self.put(event("E1", "ada"), event("E2", "grace"))
        for number, data in ("E1", "TUFSSyBpbiBieXRlcyBvZiBhIGZpbGU="), ("E2", "?"):
            payload = json.dumps({"data_base64": data, "waybill:datacontenttype": "text/plain"})
            sql(self.url, "UPDATE biz_outbox_event SET event_payload = ? WHERE event_no = ?", payload, number)
        (self.folder / "fails").write_text(PROGRAM)
        self.ask("relay", "--drain", "--to", "exec:sh fails a?format=payload&other=reject", status=3)
        self.assertRegex(self.said("show", "E1") + self.said("show", "E2"), r"(?s)status 1: \*\*\*\n.*not base64")

    def test_a_type_without_an_id_or_an_age_beside_the_aggregate_is_refused(self):
        self.ask("purge", "--aggregate", "USER", status=2)
        self.ask("purge", "--aggregate", "USER/ada", "--older-than", "1d", status=2)


class OnPostgres(OnEveryStore, Case):
    server = os.environ.get("WAYBILL_TEST_POSTGRES", "postgres://missing").split()[0]


for number, url in enumerate(os.environ.get("WAYBILL_TEST_MYSQL", "mysql://missing").split()):
    globals()[f"OnMysql{number}"] = type(f"OnMysql{number}", (OnEveryStore, Case), {"server": url})

if __name__ == "__main__":
    unittest.main()
