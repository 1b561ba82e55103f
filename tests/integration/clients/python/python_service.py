"""The service that ../handlers.md describes."""

import asyncio
import base64
import json
import logging
import os
import signal
import sys
import threading
from collections.abc import Callable
from datetime import timedelta
from queue import SimpleQueue
from typing import Any

import waybill
import waybill.asyncio

from tests.integration.clients.python.clients import alchemy_engine
from opentelemetry import trace

SETTINGS = json.loads(sys.argv[1])
INBOX, DOES_NOTHING = SETTINGS.get("inbox"), SETTINGS.get("mode") == "nothing"
DRAIN = timedelta(milliseconds=SETTINGS.get("drain_ms", 0))
printing = threading.Lock()


def say(**members: object) -> None:
    with printing:
        print(json.dumps(members), flush=True)


def pick(source: object, names: str) -> dict[str, object]:
    return {name: getattr(source, name) for name in names.split()}


class Log(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        say(log=self.format(record), level=record.levelname.lower())


def insertion(event: waybill.HandlerEvent) -> Any:
    from sqlalchemy import text

    statement = text("INSERT INTO handled (event_no, aggregate_id) VALUES (:no, :aggregate)")
    return statement.bindparams(no=event.no, aggregate=event.aggregate_id)


def report(event: waybill.HandlerEvent) -> dict[str, Any]:
    """Returns the orders in the payload."""
    if SETTINGS.get("mode") == "report":
        span = trace.get_current_span().get_span_context()
        say(event={**pick(event, "no type source aggregate_type aggregate_id topic content_type attempt attributes"),
                   "body": base64.b64encode(event.body).decode(),
                   "trace": f"{span.trace_id:032x}" if span.is_valid else None})
    try:
        data = event.data
    except ValueError:
        return {}
    return data if isinstance(data, dict) else {}


def obey(orders: dict[str, Any], attempt: int) -> None:
    if orders.get("crash"):
        os._exit(9)
    if attempt < orders.get("fail_until", 0):
        raise RuntimeError("not yet")
    if "reject" in orders:
        raise waybill.Reject(orders["reject"])
    if "later" in orders and not os.path.exists(orders["until"]):
        raise waybill.RetryLater(float(orders["later"]), "still packing")
    if "down" in orders and not os.path.exists(orders["until"]):
        raise waybill.DependencyDown("no mail server", float(orders["down"]))


def handle(event: waybill.HandlerEvent, connection: Any = None) -> None:
    if connection:
        connection.execute(insertion(event))
    if not DOES_NOTHING:
        orders = report(event)
        if "sleep_ms" in orders and event.cancellation.wait(orders["sleep_ms"] / 1000):
            raise InterruptedError
        obey(orders, event.attempt)


async def handle_async(event: waybill.HandlerEvent, connection: Any = None) -> None:
    if connection:
        await connection.execute(insertion(event))
    if not DOES_NOTHING:
        orders = report(event)
        if "sleep_ms" in orders:
            await asyncio.sleep(orders["sleep_ms"] / 1000)
        obey(orders, event.attempt)


async def second_async(event: waybill.HandlerEvent) -> None:
    say(second=event.no)


def options(is_async: bool) -> dict[str, Any]:
    names = ("store", "program", "table", "match", "create_tables", "concurrency", "arguments")
    chosen = {name: SETTINGS[name] for name in names if name in SETTINGS}
    if "timeout_ms" in SETTINGS:
        chosen["timeout"] = timedelta(milliseconds=SETTINGS["timeout_ms"])
    if INBOX:
        chosen["database"] = alchemy_engine(SETTINGS["store"], is_async)
    return chosen


def announce(status: Callable[[], waybill.HandlerStatus]) -> None:
    def answer() -> None:
        # A thread that waits on the buffered sys.stdin would abort the interpreter's exit.
        for _ in open(0, "rb", buffering=0):
            say(status=pick(status(), "state summary delivered backlog dead restarts ready"))

    say(ready=True)
    threading.Thread(target=answer, daemon=True).start()


def serve() -> None:
    signals: SimpleQueue[int] = SimpleQueue()
    signal.signal(signal.SIGTERM, lambda number, _: signals.put(number))
    handlers = waybill.Handlers(**options(False))
    handlers.on(*SETTINGS["types"], inbox=INBOX)(handle)
    if SETTINGS.get("second"):
        handlers.on(*SETTINGS["types"])(lambda event: say(second=event.no))
    if DRAIN:
        return say(drained=[event.no for event in handlers.drain(timeout=DRAIN)])
    with handlers:
        announce(handlers.status)
        signals.get()


async def serve_async() -> None:
    loop, terminated, chosen = asyncio.get_running_loop(), asyncio.Event(), options(True)
    loop.add_signal_handler(signal.SIGTERM, terminated.set)
    handlers = waybill.asyncio.Handlers(**chosen)
    handlers.on(*SETTINGS["types"], inbox=INBOX)(handle_async)
    if SETTINGS.get("second"):
        handlers.on(*SETTINGS["types"])(second_async)
    if DRAIN:
        return say(drained=[event.no for event in await handlers.drain(timeout=DRAIN)])
    async with handlers:
        announce(lambda: asyncio.run_coroutine_threadsafe(handlers.status(), loop).result())
        await terminated.wait()
    if INBOX:
        await chosen["database"].dispose()


logging.getLogger("waybill").addHandler(Log())
logging.getLogger("waybill").setLevel(logging.INFO)
try:
    asyncio.run(serve_async()) if SETTINGS.get("variant") == "async" else serve()
except Exception as error:
    say(error=str(error))
    sys.exit(1)
