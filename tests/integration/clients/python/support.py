"""Databases that the tests share, and clients that are called without `await`."""

import asyncio
import atexit
import contextlib
import functools
import uuid

from tests.integration.clients import stores
from tests.integration.clients.python.clients import client_for, complete
from waybill import Event

servers = functools.cache(stores.servers)
_at_exit = contextlib.ExitStack()
atexit.register(_at_exit.close)


@functools.cache
def database(kind):
    """Returns the URL of a database with Waybill's tables. Tests keep apart by their event numbers."""
    url = _at_exit.enter_context(stores.empty_database(servers()[kind]))
    stores.waybill("init", url)
    return url


def event(data=None, **options):
    return Event(uuid.uuid4().hex, ("ORDER", 17), "ORDER_PAID", data, **options)


class Blocking:
    """A connected client whose methods return their results."""

    def __init__(self, driver, url):
        self.runner, self.client = asyncio.Runner(), client_for(driver, url)

    def __getattr__(self, name):
        return lambda *values, **named: complete(self.runner, self.client, getattr(self.client, name)(*values, **named))

    def __enter__(self):
        self.connect()
        return self

    def __exit__(self, *_):
        self.close()
        self.runner.close()

    def stored(self, wanted):
        return [one for one in self.events() if one.no == wanted.no]
