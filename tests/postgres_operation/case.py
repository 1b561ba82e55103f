"""What the tests of this folder begin and end with."""

import contextlib
import json
import unittest

from servers import Server, Session, new_folder, shared_database
from traffic import Events, Relays, Webhook, waybill

# For tests in which an answer or a batch is lost, so that events wait for a lease.
SHORT_LEASE = ("--lease", "1500ms", "--poll", "100ms", "--recovery", "100ms", "--retry", "100ms")


class Case(unittest.TestCase):
    def setUp(self):
        self.stack = self.enterContext(contextlib.ExitStack())
        self.folder, self.events = new_folder(self.stack), Events()
        self.relays, self.webhook = Relays(self.stack, self.folder, self.events), Webhook(self.stack)

    def tearDown(self):
        self.relays.kill_all()  # before their databases go

    def new_store(self):
        """The URL of a database with waybill's tables on the shared server."""
        url = shared_database(self.stack)
        waybill("init", url)
        return url

    def server(self, name):
        return Server(self.stack, self.folder / name)

    def session(self, url):
        return self.stack.enter_context(contextlib.closing(Session(url)))

    def expect(self, numbers, *, subscribed=False, repetitions=False):
        """Waits until just these events have arrived, each aggregate's in order."""
        numbers = set(numbers)
        self.relays.wait_until("the route", lambda: numbers <= self.relays.books.seen)
        all_books = [self.relays.books]
        if subscribed:
            self.relays.wait_until("the subscription", lambda: numbers <= self.webhook.books(self.events).seen)
            all_books.append(self.webhook.books(self.events))
        for books in all_books:
            self.assertEqual(books.faults(numbers), [], self.relays.logged())
            if not repetitions:
                self.assertEqual(books.repeated, 0, self.relays.logged())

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
