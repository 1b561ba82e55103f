"""One relay with several [[store]]s: what they share, and what becomes of the others when one is away."""

import contextlib
import json
import re
import socket
import sqlite3
import subprocess
import threading
import time
import unittest
import urllib.error
import urllib.request

from tests import ROOT
from tests.command.serve.running import AS_BEFORE, DaemonTest, has
from tests.command.serve.server import PATIENCE, WAYBILL, Receiver, event, eventually

STDOUT = '[[route]]\nto = "stdout:"\n'
LISTEN = '[relay]\nlisten = "0"\npoll = "100ms"\n'


def store(name, more="", url=None):
    return f'[[store]]\nname = "{name}"\nurl = "{url or f"sqlite:{name}.db"}"\n{more}'


def stores(*names):
    return "".join(store(name) for name in names)


def numbers(text):
    return sorted(json.loads(line)["id"] for line in text.splitlines())


class SlowReceiver(Receiver):
    """Takes events over HTTP, slowly enough for requests to overlap if the relay lets them."""

    def __init__(self):
        self.inside, self.most_inside, self.lock = 0, 0, threading.Lock()
        super().__init__(self.answer)

    def answer(self, _):
        with self.lock:
            self.inside += 1
            self.most_inside = max(self.most_inside, self.inside)
        time.sleep(0.1)
        with self.lock:
            self.inside -= 1
        return 204


class StoresTest(DaemonTest):
    def configure(self, text):
        self.write("a.toml", text)

    def succeed(self, verb, *words, **more):
        done = self.call(verb, *words, **more)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done

    def refused(self, why, verb, *words):
        done = self.call(verb, *words)
        self.assertEqual(done.returncode, 2, done.stderr)
        self.assertIn(why, done.stderr)
        return done

    def put(self, name, *which, **more):
        lines = "".join(json.dumps(event(n, event_no=f"{name}{n}", **more)) + "\n" for n in which)
        self.succeed("put", "--store", name, input=lines)

    def prepare(self, text, **counts):
        """Makes the stores that are named, each with so many events."""
        self.configure(text)
        for name, count in counts.items():
            self.succeed("init", "--store", name)
            self.put(name, *range(count))
        return text

    def drain(self, *words, status=0):
        done = self.call("relay", "--drain", "--json", *words)
        self.assertEqual(done.returncode, status, done.stderr)
        self.summary = next(json.loads(line) for line in done.stderr.splitlines() if line.startswith("{"))
        return done

    def arrives(self, number):
        eventually(lambda: f'"id":"{number}"' in self.read("out"))

    def page(self, path):
        port = re.findall(r"health on port (\d+)", self.read("log"))[-1]
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://127.0.0.1:{port}{path}", timeout=PATIENCE) as answer:
                return answer.status, answer.read().decode()
        except urllib.error.HTTPError as error:
            return error.code, error.read().decode()

    def figure(self, start):
        lines = [line for line in self.page("/metrics")[1].splitlines() if line.startswith(start)]
        return float(lines[0].split()[-1]) if lines else None

    def listens(self):
        if self.call("serve", "--help").returncode != 0:
            self.skipTest("this build has no HTTP server")


class Settings(StoresTest):
    def test_a_store_has_its_own_routes_or_else_those_of_the_file(self):
        own = '[[store.route]]\nto = "exec:tee -a own"\n'
        for general in (STDOUT, '[relay]\nto = "stdout:"\n'):
            self.prepare(general + stores("a", "b") + store("c", own), a=2, b=1, c=1)
            self.assertEqual(numbers(self.drain().stdout), ["a0", "a1", "b0"])
            self.assertEqual(numbers(self.read("own")), ["c0"])
            self.assertEqual((self.summary["delivered"], self.summary["left"]), (4, 0))
            self.assertEqual({name: one["delivered"] for name, one in self.summary["stores"].items()},
                             {"a": 2, "b": 1, "c": 1})
            for path in [*self.folder.glob("[abc].db*"), self.folder / "own"]:
                path.unlink()

    def test_the_store_flag_selects_one_store_with_its_routes_unless_to_replaces_them(self):
        self.prepare('to = "stdout:"\n' + store("a") + store("b", '[[store.route]]\nto = "exec:tee own"\n'), a=1, b=1)
        self.assertEqual((self.drain("--store", "b").stdout, numbers(self.read("own"))), ("", ["b0"]))
        self.assertNotIn("stores", self.summary)
        self.put("b", 1)
        self.assertEqual(numbers(self.drain("--store", "b", "--to", "stdout:").stdout), ["b1"])

    def test_init_creates_all_stores_and_other_commands_need_a_store_name(self):
        self.configure(store("lost", url="sqlite:nowhere/x.db") + stores("a", "b"))
        done = self.call("init")
        self.assertEqual(done.returncode, 1)
        self.assertIn("store lost: ", done.stderr)
        self.put("b", 1)
        self.assertIn("b1", self.succeed("list", "--store", "b").stdout)
        self.assertNotIn("b1", self.succeed("list", "--store", "a").stdout)
        for words in (["stats"], ["init", "--origin", "x"], ["list", "--store", "c"]):
            self.refused("--store NAME, one of lost, a, b", *words)

    def test_each_store_can_have_its_own_table_mapping(self):
        table = ('[store.table]\nname = "mail"\n'
                 '[store.table.columns]\nevent_payload = "body"\npublish_status = "sent"\n'
                 '[store.table.status]\npending = 0\nsucceeded = 1\n'
                 '[store.table.constants]\nevent_type = "MAIL"\ntopic = "mail"\n')
        self.prepare(STDOUT + store("a") + store("b", table), a=1)
        with contextlib.closing(sqlite3.connect(self.folder / "b.db")) as db, db:
            db.execute("CREATE TABLE mail (id INTEGER PRIMARY KEY, body TEXT, sent INTEGER)")
            db.execute("INSERT INTO mail VALUES (7, '{}', 0)")
        self.succeed("init")
        types = sorted(json.loads(line)["type"] for line in self.drain().stdout.splitlines())
        self.assertEqual(types, ["MAIL", "ORDER_PAID"])

    def test_work_handles_the_jobs_of_all_stores(self):
        self.configure(store("a") + store("b", '[[store.route]]\nto = "stdout:"\n'))
        self.succeed("init")
        for name in "ab":
            message = {key: value for key, value in event(name).items() if key != "topic"}
            self.world.waybill("put", store=f"sqlite:{name}.db?table=biz_message_event", stdin=json.dumps(message))
        self.succeed("work", "--exec", "tee -a done", "--drain")
        self.assertEqual(numbers(self.read("done")), ["Ea", "Eb"])

    def test_invalid_store_sections_are_refused_with_the_cause_even_if_the_stores_do_not_exist(self):
        cases = {
            "two stores are named 'a'": STDOUT + store("a") + store("a", url="sqlite:b.db"),
            "have the same URL": STDOUT + store("a") + store("b", url="sqlite:a.db"),
            "a store's name is": STDOUT + store("a:b"),
            "has a name and a URL": '[[store]]\nname = "a"\n',
            "did you mean 'route'": store("a", "[[store.routes]]\n"),
            "with two brackets": '[store]\nname = "a"\n',
            "store b: there is no route": store("a", '[[store.route]]\nto = "stdout:"\n') + store("b"),
            "store b: unknown": STDOUT + store("a") + store("b", url="nosuch://app:hunter2@127.0.0.1/x"),
            "store a: a route's deadline": store("a", '[[store.route]]\nto = "stdout:"\ndeadline = "1h"\n'),
            "256 stores at most": STDOUT + stores(*(f"s{n}" for n in range(257))),
            "1024 at most": STDOUT + "workers = 256\n" + stores(*"abcde"),
        }
        for why, text in cases.items():
            with self.subTest(why):
                self.configure(text)
                self.assertNotIn("hunter2", self.refused(why, "relay").stderr)

    def test_create_tables_and_purge_after_apply_to_every_store(self):
        self.configure(STDOUT + stores("a", "b"))
        self.drain("--create-tables", "--purge-after", "1ms")
        for name in "ab":
            self.put(name, 1)
        eventually(lambda: self.drain() and all(
            self.succeed("list", "--store", name, "--json").stdout == "" for name in "ab"))

    def test_the_warning_about_dead_events_names_their_store_in_the_retry_command(self):
        self.prepare(store("a", '[[store.route]]\nto = "exec:false?other=reject"\n') + STDOUT + store("b"), a=1, b=1)
        done = self.call("relay", "--drain")
        self.assertEqual(done.returncode, 3, done.stderr)
        self.assertIn("store a: 1 event died; `waybill retry --config a.toml --store a --status dead`", done.stderr)
        self.assertTrue(done.stderr.endswith("\ndelivered 1, failed 1, dead 1, left 0\n"), done.stderr)


class Sharing(StoresTest):
    def test_a_rate_limit_is_shared_by_all_stores_and_a_drain_still_delivers_every_event(self):
        self.prepare(STDOUT + 'rate = "20/s"\n' + stores(*"abcdef"), **dict.fromkeys("abcdef", 10))
        begun = time.monotonic()
        self.assertEqual(len(numbers(self.drain().stdout)), 60)
        self.assertGreater(time.monotonic() - begun, 1.9)  # 20 at once, 40 in two seconds

    def test_events_that_wait_for_a_worker_shared_between_stores_use_up_no_attempt(self):
        self.program("slow", "mkdir inside || exit 1\nsleep 0.4\nrmdir inside\n")
        # Recovery is off, since on a busy machine a heartbeat may come late.
        text = '[relay]\nlease = "1500ms"\nrecovery = "1h"\n[[route]]\nto = "exec:./slow"\n' + stores(*"abcde")
        self.prepare(text, **dict.fromkeys("abcde", 1))
        self.drain()
        self.assertEqual((self.summary["delivered"], self.summary["failed"]), (5, 0))
        self.assertGreater(self.summary["released"], 0)  # the last ones had to wait for more than a third of the lease

    def test_stores_share_http_workers_and_each_sends_its_own_origin(self):
        if not has("http:"):
            self.skipTest("this build has no HTTP")
        receiver = self.keep(SlowReceiver())
        route = f'[[route]]\nto = "{receiver.url}?concurrency=1"\nworkers = 2\n'
        self.prepare(route + stores(*"abcde"), **dict.fromkeys("abcde", 1))
        for name in "abcde":
            self.succeed("init", "--store", name, "--origin", f"of-{name}")
        self.drain()
        origins = {one.headers["ce-id"]: one.headers["Waybill-Origin"] for one in receiver.requests}
        self.assertEqual(origins, {f"{name}0": f"of-{name}" for name in "abcde"})
        self.assertLessEqual(receiver.most_inside, 2)

    def test_stores_can_share_a_zmq_ack_socket_but_not_a_zmq_pub_socket(self):
        if not has("zmq+ack"):
            self.skipTest("this build has no ZeroMQ")
        url = f"zmq+ack+ipc://{self.folder}/ack"
        route = f'[[route]]\nto = "{url}?required=me"\nbreaker = "100ms,200ms"\n'
        self.start("relay", self.prepare(route + stores("a", "b"), a=2, b=2))
        done = subprocess.run([WAYBILL, "subscribe", url, "--name", "me", "--count", "4"], capture_output=True,
                              text=True, timeout=PATIENCE, check=True)
        self.assertEqual(numbers(done.stdout), ["a0", "a1", "b0", "b1"])
        self.end()
        self.configure(f'[[route]]\nto = "zmq+pub+ipc://{self.folder}/pub"\n' + stores("a", "b"))
        self.refused("replay of zmq+pub are those of one", "relay")

        def own(name):
            return f'[[store.route]]\nto = "zmq+pub+ipc://{self.folder}/{name}?replay={self.folder}/r{name}"\n'

        self.configure(store("a", own("a")) + store("b", own("b")))
        self.drain()
        self.configure(store("a", own("a")) + store("b", own("a") + 'rate = "1/s"\n'))
        self.refused("store ", "relay")

    def test_a_pause_applies_only_to_its_own_store(self):
        self.listens()
        self.prepare(LISTEN + STDOUT + stores("a", "b"), a=1, b=1)
        self.succeed("pause", "--store", "a", "--all")
        self.assertEqual(numbers(self.drain().stdout), ["b0"])
        begun = time.monotonic()
        self.start("relay", LISTEN + STDOUT + stores("a", "b"))
        self.put("a", 1)
        self.put("b", 1)
        self.arrives("b1")
        eventually(lambda: self.figure('waybill_destination_paused{store="a"') == 1)
        self.assertEqual(self.figure('waybill_destination_paused{store="b"'), 0)
        self.assertEqual(numbers(self.read("out")), ["b1"])
        # A relay that rests still takes a step at each poll, so a busy machine gives it time for more.
        steps = self.figure('waybill_relay_steps_total{store="a"')
        self.assertLess(steps, max(100, 20 * (time.monotonic() - begun)))
        self.succeed("resume", "--store", "a", "--all")
        self.arrives("a1")

    def test_the_relay_exits_when_its_stdout_is_closed(self):
        self.prepare(STDOUT + store("a") + store("b", '[[store.route]]\nto = "exec:true"\n') + store("c"), a=0, b=0)
        relay = self.world.start(WAYBILL, "relay", "--config", "a.toml", stdout=subprocess.PIPE,
                                 stderr=subprocess.DEVNULL)
        relay.stdout.close()
        self.put("a", 1)
        self.assertEqual(relay.wait(timeout=PATIENCE), 1)


class Outages(StoresTest):
    def test_a_missing_store_is_reported_and_served_once_it_exists(self):
        self.listens()
        self.start("relay", self.prepare(LISTEN + STDOUT + stores("late", "a"), a=1))
        self.arrives("a0")
        self.logs("it is tried again")
        status, text = self.page("/readyz")
        self.assertEqual((status, text.splitlines()[0], text.splitlines()[1][:12]), (200, "ready", "store late: "))
        self.assertEqual([self.figure(f'waybill_relay_ready{{store="{name}"}}') for name in ("late", "a")], [0, 1])
        self.succeed("init", "--store", "late")
        self.put("late", 1)
        self.arrives("late1")
        eventually(lambda: self.page("/readyz") == (200, "ready\n"))
        eventually(lambda: self.figure('waybill_events_delivered_total{store="late",route="*=stdout:"') == 1)
        lines = self.page("/metrics")[1].splitlines()
        series = [line if line.startswith("#") else line.rsplit(" ", 1)[0] for line in lines]
        self.assertEqual(len(series), len(set(series)))
        self.assertEqual([one for one in series if one.startswith("waybill_") and 'store="' not in one][:1],
                         ["waybill_store_syncs_total"])
        self.end()

    def test_the_relay_is_not_ready_while_none_of_its_stores_can_be_opened(self):
        self.listens()
        self.start("relay", LISTEN + STDOUT + stores("a", "b"))
        status, text = self.page("/readyz")
        self.assertEqual((status, [line[:8] for line in text.splitlines()]), (503, ["store a:", "store b:"]))
        self.end()
        self.assertEqual(self.call("relay", "--check").returncode, 1)

    def test_a_drain_with_a_missing_store_delivers_the_others_and_then_fails(self):
        self.prepare(STDOUT + stores("lost", "a"), a=1)
        self.assertEqual(numbers(self.drain(status=1).stdout), ["a0"])
        self.assertTrue(self.summary["store_error"].startswith("store lost: "))
        self.assertEqual((self.summary["left"], self.summary["stores"]["a"]["left"]), (None, 0))
        self.assertIn("1 of 2 stores can't be opened", self.succeed("relay", "--check").stderr)
        self.assertEqual(self.call("relay", "--check", "--drain").returncode, 1)

    def test_a_reload_adds_a_store_while_another_store_is_unavailable(self):
        self.start("relay", self.prepare(STDOUT + stores("lost", "a"), a=0))
        self.configure(STDOUT + stores("lost", "a", "a"))
        self.hang_up(AS_BEFORE)
        self.prepare(STDOUT + stores("lost", "a", "b"), b=1)
        self.hang_up("then this holds")
        self.arrives("b0")
        self.end()

    def test_an_unresponsive_database_blocks_neither_other_stores_nor_shutdown(self):
        if not has("mysql:"):
            self.skipTest("this build has no MySQL")
        silent = self.keep(socket.create_server(("127.0.0.1", 0)))
        url = f"mysql://app:hunter2@127.0.0.1:{silent.getsockname()[1]}/shop?connect_timeout=10m&timeout=10m"
        self.start("relay", self.prepare(STDOUT + store("mute", url=url) + store("a"), a=1))
        self.arrives("a0")
        self.end()
        self.assertIn("store mute: delivered 0", self.read("log"))
        self.assertNotIn("hunter2", self.read("log"))

    def mariadb(self, *words, check=True):
        return subprocess.run([ROOT / "tools" / "mysql-server", *words, self.folder / "mariadb"],
                              capture_output=True, text=True, timeout=2 * PATIENCE, check=check).stdout.strip()

    def test_a_database_down_at_startup_or_later_blocks_no_other_store_and_is_served_when_it_is_back(self):
        if not has("mysql:"):
            self.skipTest("this build has no MySQL")
        self.listens()
        url = self.mariadb("start", "mariadb")
        self.addCleanup(self.mariadb, "kill", check=False)
        text = self.prepare(LISTEN + STDOUT + store("db", url=url) + store("a"), db=1, a=1)
        self.mariadb("stop")
        self.start("relay", text)
        for turn in range(2):
            eventually(lambda: "store db: " in self.page("/readyz")[1])
            self.put("a", turn + 1)
            self.arrives(f"a{turn + 1}")
            self.mariadb("start", "mariadb")
            self.put("db", turn + 1)
            self.arrives(f"db{turn + 1}")
            eventually(lambda: self.page("/readyz") == (200, "ready\n"))
            eventually(lambda: self.figure('waybill_backlog_events{store="db"') == 0)
            if turn == 1:
                self.succeed("pause", "--store", "db", "--all")
                self.put("db", 9)
                self.put("a", 9)
                self.arrives("a9")
            self.mariadb("stop")
        self.end()
        self.assertEqual(numbers(self.read("out")), ["a0", "a1", "a2", "a9", "db0", "db1", "db2"])
        self.assertNotIn("waybill:waybill@", self.read("log"))


if __name__ == "__main__":
    unittest.main()
