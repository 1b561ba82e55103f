"""Relays that serve subscriptions: over HTTP, side by side, and killed."""

import json
import os
import signal
import sqlite3
import subprocess
import threading
import unittest
from collections import Counter, defaultdict
from urllib.parse import urlsplit

from tests.command.serve.running import DaemonTest, has
from tests.command.serve.server import PATIENCE, WAYBILL, Receiver, event, eventually
from tests.support.testkit import Session, changed

LOOPBACK = ("--allow-destination", "http://127.0.0.1:*")


class Patients(Receiver):
    """Receivers by path. Each has the ailment of its name until `cured` is set, and keeps what it took."""

    def __init__(self, last):
        self.last, self.cured, self.taken = last, threading.Event(), defaultdict(list)
        super().__init__(self.answer)

    def answer(self, request):
        name, number = request.path[1:], int(request.headers["ce-id"][1:])
        if name in ("refusing", "down") and not self.cured.is_set():
            return 400 if name == "refusing" else 503
        if name == "slow":  # The last event waits for the cure, so the others finish first however slow the machine is.
            self.cured.wait(None if number == self.last else 0.5)
        self.taken[name].append((request.headers["ce-aggregateid"], number))
        return 204

    def has(self, name, count):
        return len(set(self.taken[name])) == count

    def close(self):
        self.cured.set()
        super().close()


@unittest.skipUnless(has("subscriptions:") and has("https://"), "TEST SKIPPED: the build has no subscriptions")
class FanOutTest(DaemonTest):
    def succeed(self, verb, *words, status=0, **more):
        done = self.call(verb, *words, **more)
        self.assertEqual(done.returncode, status, done.stderr)
        return done

    def put(self, numbers, **more):
        lines = "".join(json.dumps(event(n, aggregate_id=str(n % 4), **more)) + "\n" for n in numbers)
        self.succeed("put", input=lines)

    def relay(self, *words):
        with open(self.folder / "log", "ab") as log:
            return self.world.start(WAYBILL, "relay", "--config", "a.toml", *words, stdout=subprocess.DEVNULL,
                                    stderr=log)

    def stores(self):
        yield "sqlite:events.db"
        for server in os.environ["WAYBILL_TEST_MYSQL"].split():
            sql, name = self.enterContext(Session(server, database=None)), f"waybill_fan_out_{os.getpid()}"
            sql(f"CREATE DATABASE {name}")
            self.addCleanup(sql, f"DROP DATABASE {name}")
            yield changed(server, database=name)

    def test_five_subscriptions_recover_from_different_receiver_faults_while_relays_are_killed(self):
        for store in self.stores():
            with self.subTest(store=urlsplit(store).port):
                self.configure(f'store = "{store}"\n')
                self.succeed("init")
                self.cure_five()

    def cure_five(self):
        events, batch, kills = 240, 10, 3
        patients = self.keep(Patients(last=events - 1))
        for name in ("well", "refusing", "down", "paused", "slow"):
            self.succeed("subscriptions", "add", name, "--to", f"{patients.url}/{name}", "--retry", "200ms",
                         "--attempts", "10000", "--breaker", "100ms,200ms")
        self.succeed("subscriptions", "pause", "paused")
        flags = (*LOOPBACK, "--order", "aggregate", "--batch", str(batch), "--lease", "4s", "--partitions", "--overlap")
        relays = [self.relay(*flags), self.relay(*flags)]
        for part in range(kills):
            self.put(range(part * events // kills, (part + 1) * events // kills))
            eventually(lambda part=part: len(patients.taken["well"]) > part * events // kills)
            relays.pop(0).send_signal(signal.SIGKILL)
            relays.append(self.relay(*flags))
        eventually(lambda: patients.has("well", events))
        self.assertEqual([patients.taken[name] for name in ("refusing", "down", "paused")], [[], [], []])
        self.assertFalse(patients.has("slow", events))

        patients.cured.set()
        self.succeed("subscriptions", "resume", "paused")
        for name in ("well", "refusing", "down", "paused", "slow"):
            eventually(lambda name=name: patients.has(name, events))
            firsts = list(dict.fromkeys(patients.taken[name]))
            self.assertEqual(sorted(firsts, key=lambda one: one[0]), sorted(firsts), name)
            repeated = len(patients.taken[name]) - events
            # A kill repeats a batch, and a slow request may outlast its batch's time.
            self.assertLessEqual(repeated, {"well": kills * batch, "slow": events}.get(name, 0), name)
        eventually(lambda: len(self.succeed("list", "--status", "succeeded", "--limit", "999", "--json")
                               .stdout.splitlines()) == events)
        for relay in relays:
            relay.terminate()
            self.assertEqual(relay.wait(timeout=PATIENCE), 0, self.read("log"))

    def test_hanging_webhooks_use_few_threads_and_connections_and_do_not_block_other_subscriptions(self):
        released = threading.Event()
        self.addCleanup(released.set)

        def answer(request):
            if request.path.startswith("/hang"):
                released.wait()
            return 204

        receiver = self.keep(Receiver(answer))
        hooks = {f"hang{n}": "?timeout=1h" for n in range(30)} | {"well": "", "batches": "?mode=batch"}
        self.configure("".join(
            f'[[subscription]]\nname = "{name}"\nto = "{receiver.url}/{name}{options}"\nfrom = "start"\n'
            f'topic = ["{name.rstrip("0123456789")}"]\n' for name, options in hooks.items()))
        self.succeed("put", input="".join(
            json.dumps(event(n, aggregate_id=str(n), topic="hang")) + "\n" for n in range(16)))
        # Unbounded, those that hang would want 480 connections.
        relay = self.world.start("prlimit", "--nofile=400", WAYBILL, "relay", "--config", "a.toml", "--quiet")
        eventually(lambda: len({one.path for one in receiver.requests}) == 30)
        self.put([100], topic="well")
        self.put([101], topic="batches")
        eventually(lambda: {"/well", "/batches"} <= {one.path for one in receiver.requests})
        self.assertLess(len(receiver.requests), 200)
        self.assertLess(len(os.listdir(f"/proc/{relay.pid}/task")), 15)
        released.set()
        eventually(lambda: len({(one.path, one.headers.get("ce-id")) for one in receiver.requests}) == 30 * 16 + 2)

    def test_a_running_relay_starts_serving_a_newly_added_subscription(self):
        receiver = self.keep(Receiver())
        self.start("relay", '[relay]\nto = "stdout:"\nallow-destination = "http://127.0.0.1:*"\n')
        self.delivers(1)
        added = self.succeed("subscriptions", "add", "late", "--to", receiver.url, "--from", "start", "--fields", "no")
        secret = next(word for word in added.stdout.split() if word.startswith("whsec_"))
        self.delivers(2)
        eventually(lambda: len(receiver.requests) == 2)
        self.assertEqual(sorted(json.loads(one.body)["no"] for one in receiver.requests), ["E1", "E2"])
        self.assertTrue(all(one.is_signed_by(secret) for one in receiver.requests))
        self.end()

    def test_a_stored_subscription_runs_no_program_and_reaches_no_address_unless_allowed(self):
        receiver = self.keep(Receiver())
        self.configure("")
        self.program("touch", "touch ran\n")
        for name in ("program", "address"):
            self.succeed("subscriptions", "add", name, "--to", receiver.url)
        with sqlite3.connect(self.folder / "events.db") as file:
            file.execute("UPDATE waybill_subscription SET definition = json_set(definition, '$.to', 'exec:./touch') "
                         "WHERE name = 'program'")
        self.put([1])
        log = self.succeed("relay", "--drain", "--allow-destination", "*", status=1).stderr
        self.assertEqual(log.count("--allow-destination"), 2, log)
        self.assertEqual((receiver.requests, (self.folder / "ran").exists()), ([], False))
        self.succeed("relay", "--drain", *LOOPBACK, "--allow-destination", "exec:./touch")
        self.assertEqual((len(receiver.requests), (self.folder / "ran").exists()), (1, True))

    def test_subscriptions_in_the_configuration_file_need_no_allow_list(self):
        self.configure('[[subscription]]\nname = "all"\nto = "stdout:"\nfrom = "start"\n'
                       '[[subscription]]\nname = "some"\nto = "stdout:"\ntopic = ["b.*"]\nfrom = "start"\n')
        self.put([1], topic="a.x")
        self.put([2], topic="b.x")
        self.succeed("relay", "--check")
        done = self.succeed("relay", "--drain")
        self.assertEqual(Counter(json.loads(line)["id"] for line in done.stdout.splitlines()), {"E1": 1, "E2": 2})
        self.assertIn("delivered 3, failed 0, dead 0, left 0", done.stderr)
        self.configure('[[subscription]]\nname = "all"\nto = "stdout:"\nretry = "soon"\n')
        self.assertIn("a.toml:2: retry", self.succeed("relay", "--drain", status=2).stderr)

    def test_a_relay_without_routes_refuses_to_finish_events_that_another_route_may_need(self):
        self.configure("")
        self.put([1])
        self.assertIn("there is no route", self.succeed("relay", "--drain", status=2).stderr)
        self.assertIn("the store has no subscriptions", self.succeed("relay", "--drain", *LOOPBACK, status=1).stderr)
        self.succeed("relay", "--drain", "--to", "other.*=stdout:")
        self.succeed("subscriptions", "add", "one", "--to", "https://example.invalid/", "--topic", "none")
        self.assertIn("other.*=stdout:", self.succeed("relay", "--drain", status=2).stderr)
        self.assertIn("left 0", self.succeed("relay", "--drain", "--to", "subscriptions:").stderr)


if __name__ == "__main__":
    unittest.main()
