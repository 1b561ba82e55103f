"""What the tests of this folder begin and end with."""

import contextlib
import json
import os
import unittest

from tests.support.testkit import (NO_SYNC_OPTIONS, PATIENCE, Events, Judge, Receiver, Relays, Server, Session, changed,
                                   new_folder, sql, unique_name, waybill)

# For tests in which an answer or a batch is lost, so that events wait for a lease.
SHORT_LEASE = ("--lease", "1500ms", "--poll", "100ms", "--recovery", "100ms", "--retry", "100ms")


def shared_database(stack):
    """The URL of a new database on the server that all tests share."""
    server, name = os.environ["WAYBILL_TEST_POSTGRES"], unique_name()
    sql(server, f"CREATE DATABASE {name}")
    stack.callback(sql, server, f"DROP DATABASE {name} WITH (FORCE)")
    return changed(server, database=name)


def new_role(stack):
    """The name of a role of the shared server. It must be made before the databases in which it gets rights."""
    server, name = os.environ["WAYBILL_TEST_POSTGRES"], unique_name()
    sql(server, f"CREATE ROLE {name} LOGIN")
    stack.callback(sql, server, f"DROP ROLE {name}")
    return name


class Webhook(Receiver):
    """The far end of a subscription."""

    def __init__(self, stack):
        super().__init__(lambda _: 204)
        self.flags = ("--allow-destination", self.url)
        stack.callback(self.close)

    def subscribe(self, url):
        waybill("subscriptions", url, "add", "hook", "--to", f"{self.url}/hook?timeout={PATIENCE}s",
                "--order", "aggregate", "--retry", "100ms", "--breaker", "100ms,500ms")

    def judge(self, events):
        return Judge(events.parse_payload(request.body) for request in self.requests[:])


class Case(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder, self.events = new_folder(self.stack), Events()
        self.relays, self.webhook = Relays(self.stack, self.folder, self.events.parse_payload), Webhook(self.stack)

    def tearDown(self):
        self.relays.kill_all()  # before their databases go

    def new_store(self):
        """The URL of a database with waybill's tables on the shared server."""
        url = shared_database(self.stack)
        waybill("init", url)
        return url

    def server(self, name, *options):
        return Server.of(self.stack, "postgres", *NO_SYNC_OPTIONS["postgres"], *options, folder=self.folder / name)

    def session(self, url):
        return self.stack.enter_context(Session(url))

    def expect(self, numbers, *, subscribed=False, repetitions=False):
        """Waits until just these events have arrived, each aggregate's in order."""
        numbers = set(numbers)
        self.relays.wait_until("the route", lambda: numbers <= self.relays.judge.seen)
        judges = [self.relays.judge]
        if subscribed:
            self.relays.wait_until("the subscription", lambda: numbers <= self.webhook.judge(self.events).seen)
            judges.append(self.webhook.judge(self.events))
        rules = {} if repetitions else {"most_repeated": 0}
        for judge in judges:
            self.assertEqual(judge.verdict(numbers, **rules), [], self.relays.logged())

    def stop_relays(self):
        self.assertEqual(set(self.relays.stop()), {0}, self.relays.logged())

    def tour(self, url, *flags):
        """Writes, delivers to a route and a subscription with two relays, and asks what an operator asks."""
        self.webhook.subscribe(url)
        self.events.put(url, range(60))
        for _ in range(2):
            self.relays.start(url, "--batch", "7", *self.webhook.flags, *flags)
        self.expect(range(60), subscribed=True)
        self.events.put(url, range(50, 120))
        self.expect(range(120), subscribed=True)
        self.stop_relays()
        self.assertEqual(self.stats(url)["by_status"]["succeeded"], 120)
        self.assertEqual(len(waybill("list", url, "--json", "--limit", "200").stdout.splitlines()), 120)
        self.assertIn("E7", waybill("show", url, "E7").stdout)

    def stats(self, url):
        return json.loads(waybill("stats", url, "--json").stdout)
