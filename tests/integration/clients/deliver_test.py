"""deliver_test.py LANGUAGE WORK [TEST...]: the test helper that runs the real program, alike in every package."""

import base64
import contextlib
import json
import os
import shlex
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from typing import Any

from tests.integration.clients import stand_in, stores
from tests.integration.clients.agent import Agent

LANGUAGE, WORK = sys.argv[1], str(Path(sys.argv[2]).resolve())
COMMAND = os.environ["WAYBILL_COMMAND"]
BYTES = bytes(range(256))
PASSWORD = "hunter2"


def event(number: str, payload: str = "{}", **members: object) -> dict[str, object]:
    return {"event_no": number, "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "ORDER_PAID",
            "event_payload": payload, **members}


def binary(encoded: str) -> str:
    return json.dumps({"waybill:datacontenttype": "application/x-protobuf", "data_base64": encoded})


def add(url: str, number: str, payload: str = "{}") -> None:
    stores.run_sql(url, "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                        f"event_source, publish_channel, event_payload) VALUES ('{number}', 'ORDER', '1', 'T', "
                        f"'shop', 'MQ', '{payload}')")


class Deliver(unittest.TestCase):
    agent: Agent

    @classmethod
    def setUpClass(cls) -> None:
        cls.agent = cls.enterClassContext(Agent(LANGUAGE, WORK))

    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="waybill-deliver.")))
        self.file = self.folder / "orders.db"
        self.url = f"sqlite:{self.file}"
        stores.waybill("init", self.url)

    def ask(self, store: object, agent: Agent | None = None, **options: object) -> Any:
        options = {"program": COMMAND, "timeout_ms": stores.PATIENCE * 1000, **options}
        given = {name: value for name, value in options.items() if value is not None}
        return (agent or self.agent).ask("deliver", store=str(store), **given)

    def numbers(self, store: object, agent: Agent | None = None, **options: object) -> list[str]:
        answer = self.ask(store, agent, **options)
        self.assertIn("result", answer)
        return [one["event_no"] for one in answer["result"]]

    def error(self, store: object, agent: Agent | None = None, **options: object) -> str:
        return str(self.ask(store, agent, **options)["error"])

    def script(self, name: str, text: str) -> str:
        path = self.folder / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
        path.chmod(0o755)
        return str(path)

    def test_committed_due_events_are_delivered_once_in_order_and_unchanged(self) -> None:
        text = '{"text": "é\u2028\u0085\\n😀"}'
        many = [event(f"n{300 - n}", json.dumps("x" * 8000), aggregate_id=str(n % 7)) for n in range(300)]
        for kind, server in stores.servers().items():
            with self.subTest(kind), stores.empty_database(server) as url:
                self.agent.do("connect", driver=self.agent.do("drivers")[stores.DIALECTS[kind]][0], url=url)
                self.agent.do("create_schema")
                self.agent.do("begin")
                self.agent.do("append_all", events=[
                    event("later", delay_ms=3_600_000), event("dead"), event("text", text, topic="order.paid"),
                    event("bytes", binary(base64.b64encode(BYTES).decode())), event("lines", "[\r\n1\n]"), *many])
                self.agent.do("commit")
                stores.run_sql(url, "UPDATE biz_outbox_event SET publish_status = 4 WHERE event_no = 'dead'")
                if server:  # On SQLite an open transaction blocks the relay, which another test shows.
                    self.agent.do("begin")
                    self.agent.do("append", event=event("open"))

                events = self.ask(url)["result"]
                self.assertEqual([one["event_no"] for one in events],
                                 ["text", "bytes", "lines", *(one["event_no"] for one in many)])
                bodies = [base64.b64decode(one["body_base64"]) for one in events]
                self.assertEqual(bodies[:2], [text.encode(), BYTES])
                self.assertEqual(json.loads(bodies[2]), [1])
                self.assertEqual((events[0]["topic"], events[1]["content_type"]),
                                 ("order.paid", "application/x-protobuf"))
                if server:
                    self.agent.do("commit")
                self.assertEqual(self.numbers(url), ["open"] if server else [])
                self.agent.do("connect", driver=self.agent.do("drivers")["sqlite"][0], url=self.url)

    def test_a_file_path_may_contain_characters_that_are_special_in_a_url(self) -> None:
        add(self.url, "E1")
        for name in ("a?b#c%41 +.db", "a=b:c.db"):
            shutil.copy(self.file, self.folder / name)
            self.assertEqual(self.numbers(self.folder / name), ["E1"])
        self.assertEqual(self.numbers(os.path.relpath(self.file)), ["E1"])

    def test_a_database_in_memory_is_refused(self) -> None:
        for store in (":memory:", "sqlite:///:memory:", "memory:", "file:memorydb_default?mode=memory&cache=shared"):
            self.assertIn("give the test a file", self.error(store))

    def test_an_error_includes_the_exit_status_and_message_of_the_waybill_program(self) -> None:
        self.assertRegex(self.error(self.folder / "none.db"), r"failed with status 1\n.*none.db' does not exist")
        add(self.url, "E1", binary("!"))
        self.assertRegex(self.error(self.url), r"failed with status 3\n(.*is not base64\n)+.*1 event died")
        self.assertEqual(self.numbers(self.url), [])

    def test_an_open_transaction_on_sqlite_ends_in_a_time_out_and_loses_nothing(self) -> None:
        add(self.url, "E1")
        with contextlib.closing(sqlite3.connect(self.file)) as db:
            db.execute("BEGIN IMMEDIATE")
            self.assertIn("within 500 ms; commit the test's transaction", self.error(self.url, timeout_ms=500))
        self.assertEqual(self.numbers(self.url), ["E1"])

    def test_the_time_out_fires_even_if_a_wrapper_script_leaves_a_child_process_running(self) -> None:
        # The child lives as long as this test's folder, so a call that waited for it would never return.
        wrapper = self.script("wrapper", '(while [ -e "$0" ]; do sleep 0.1; done) & wait')
        self.assertIn("did not end within 300 ms", self.error(self.url, program=wrapper, timeout_ms=300))

    def test_a_password_is_in_no_error_and_no_argument(self) -> None:
        spy = self.script("spy", f'echo "arguments: $*" >&2; exec {shlex.quote(COMMAND)} "$@"')
        socket = self.folder / "no-server"
        for store in (f"mysql://shop:{PASSWORD}@localhost/orders?socket={socket}",
                      f"postgres://shop:{PASSWORD}@localhost/orders?host={socket}",
                      f"host={socket} password={PASSWORD}", f"my_shop:{PASSWORD}@unix({socket})/orders"):
            error = self.error(store, program=spy)
            self.assertIn("arguments: relay", error)
            self.assertNotIn(PASSWORD, error)

    def test_the_test_helper_ignores_the_users_configuration_and_sends_to_no_real_destination(self) -> None:
        real = f"exec:touch {self.folder}/sent"
        (self.folder / "waybill.toml").write_text(f'[[route]]\nmatch = "*"\nto = "{real}"\n', encoding="utf-8")
        spy = self.script("spy", "env | grep ^WAYBILL_ | sort >&2; exit 1")
        add(self.url, "E1")
        settings = {"WAYBILL_CONFIG": "waybill.toml", "WAYBILL_RELAY_TO": real, "WAYBILL_ALLOW_DESTINATION": "exec:*",
                    "WAYBILL_RELAY_STORE": "sqlite:other.db", "WAYBILL_MYSQL_PASSWORD": "kept"}
        with contextlib.chdir(self.folder), Agent(LANGUAGE, WORK, **settings) as agent:
            self.assertEqual(self.numbers(self.url, agent), ["E1"])
            self.assertEqual(self.error(self.url, agent, program=spy).split("\n")[1:],
                             ["WAYBILL_MYSQL_PASSWORD=kept", f"WAYBILL_STORE={self.url}"])
            subscriptions = [COMMAND, "subscriptions", "--store", self.url]
            subprocess.run([*subscriptions, "add", "real", "--to", real], check=True, capture_output=True)
            add(self.url, "E2")
            self.assertIn("is not an allowed destination", self.error(self.url, agent))
            stores.waybill("pause", self.url, "real")
            add(self.url, "E3")
            self.assertEqual(self.numbers(self.url, agent), ["E3"])
        self.assertFalse((self.folder / "sent").exists())

    def test_a_missing_program_is_one_message_that_says_how_to_install_it(self) -> None:
        self.assertRegex(self.error(self.url, program=str(self.folder / "none")),
                         r"^[^\n]*cannot start '[^\n]*none'[^\n]*docs/start/install.md describes$")

    def test_without_the_binary_package_the_program_is_found_on_the_path(self) -> None:
        self.script("bin/waybill", f'exec {shlex.quote(COMMAND)} "$@"')
        add(self.url, "E1")
        with Agent(LANGUAGE, WORK, PATH=f"{self.folder}/bin:{os.environ['PATH']}") as agent:
            self.assertEqual(self.numbers(self.url, agent, program=None, timeout_ms=None), ["E1"])

    if LANGUAGE in ("python", "node"):
        def test_the_program_is_taken_from_the_argument_then_the_package_then_the_path(self) -> None:
            self.script("bin/waybill", "echo from the PATH >&2; exit 1")
            script, work = "#!/bin/sh\necho from the package >&2; exit 1\n", self.folder
            if LANGUAGE == "python":
                subprocess.run([sys.executable, "-m", "venv", "--without-pip", work / "venv"], check=True)
                python = work / "venv/bin/python"
                install = [Path(WORK, "venv/bin/pip"), "--python", python, "install", "--no-index", "--no-compile",
                           stand_in.wheel(work, script), *Path(WORK, "dist").glob("*.whl")]
                call = [python, "-c", "import sys, waybill.testing as t; t.deliver('x', program=sys.argv[1])"]
            else:
                install = ["npm", "install", "--offline", "--no-audit", "--prefix", work, "--cache", work / "cache",
                           stand_in.tarball(work, script), *Path(WORK, "release").glob("waybill-[0-9]*.tgz")]
                call = ["node", "-e", "require('waybill/testing').deliver('x', { program: process.argv[1] })"]
            subprocess.run(install, check=True, stdout=subprocess.DEVNULL)
            for program, wanted in (("", "from the package"), (str(work / "bin/waybill"), "from the PATH")):
                done = subprocess.run([*call, program], cwd=work, capture_output=True, text=True, check=False,
                                      env={**os.environ, "PATH": f"{work}/bin:{os.environ['PATH']}"})
                self.assertIn(wanted, done.stderr)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
