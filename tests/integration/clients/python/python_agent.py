"""The agent that ../README.md describes. With WAYBILL_ALL_DRIVERS set, it offers every driver instead of a few."""

import asyncio
import base64
import itertools
import json
import os
import sys
import time
from datetime import UTC, datetime, timedelta

from tests.integration.clients.python.clients import client_for, complete, settled
from waybill import Event, EventConflictError, InvalidEventError, RawJSON, RefusedRequestError, receive
from waybill.testing import deliver

DRIVERS = {"sqlite": ["sqlite3", "django", "sqlalchemy-async"], "mysql": ["pymysql", "django", "sqlalchemy"],
           "postgres": ["psycopg", "asyncpg", "sqlalchemy-async"]}
FRAMEWORKS = ["sqlalchemy", "sqlalchemy-async", "django"]
ALL_DRIVERS = {"sqlite": ["sqlite3", "aiosqlite", *FRAMEWORKS],
               "mysql": ["pymysql", "mysqlclient", "aiomysql", *FRAMEWORKS],
               "postgres": ["psycopg", "psycopg-async", "psycopg2", "asyncpg", *FRAMEWORKS]}
EPOCH, MILLISECOND = datetime(1970, 1, 1, tzinfo=UTC), timedelta(milliseconds=1)
OPTIONS = {"event_version": "version", "event_source": "source", "publish_channel": "channel", "topic": "topic",
           "routing_key": "routing_key", "trace_id": "trace_id", "remark": "remark", "max_retry_count": "max_attempts",
           "event_no": "no"}
ORDER = {"customer": "Ada Lovelace", "currency": "EUR", "cents": 5990, "paid": True, "address": "12 St James's Square",
         "lines": [{"sku": "A-1001", "count": 2, "cents": 1995}, {"sku": "B-2002", "count": 1, "cents": 2000}]}


def event_of(members):
    aggregate_id = int(members["aggregate_number"]) if "aggregate_number" in members else members["aggregate_id"]
    data = members["data"] if "data" in members else RawJSON(members["event_payload"])
    event = Event(aggregate=(members["aggregate_type"], aggregate_id), type=members["event_type"], data=data,
                  id=int(members["id"]) if "id" in members else None,
                  **{option: members[column] for column, option in OPTIONS.items() if column in members})
    if members.get("event_headers") is not None:
        event.headers = RawJSON(members["event_headers"])
    event.delay, event.not_before = due_of(members).values()
    return event


def instant(milliseconds):
    """Returns it in the local zone, as an application would have it, unless that would end the calendar."""
    moment = EPOCH + milliseconds * MILLISECOND
    return moment if moment.year == 9999 else moment.astimezone()


def options_of(members):
    ids = itertools.count(int(members["first_id"])).__next__ if "first_id" in members else None
    return {"id_generator": ids, **({"lock_aggregates": False} if members.get("declines_lock") else {})}


def due_of(members):
    return {"delay": members["delay_ms"] * MILLISECOND if "delay_ms" in members else None,
            "not_before": instant(members["not_before_ms"]) if "not_before_ms" in members else None}


def outcome(members, event, result):
    return {"result": result.status, **({} if "event_no" in members else {"event_no": event.no})}


async def measure(client, what, prefix, count, per_transaction, aggregate_type="ORDER", **members):
    outbox = client.api.Outbox(**options_of(members))
    size, positions = per_transaction if what.endswith("_all") else 1, itertools.count(1)
    rows = (", ".join(client.placeholder.format(next(positions)) for _ in range(8)) for _ in range(size))
    sql = ("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
           f"publish_channel, topic, event_payload) VALUES ({'), ('.join(rows)})")

    def event(number):
        return Event(f"{prefix}{number}", (aggregate_type, number), "ORDER_PAID", ORDER, topic="order.paid")

    def row(number):
        return f"{prefix}{number}", "ORDER", str(number), "ORDER_PAID", "waybill", "MQ", "order.paid", json.dumps(ORDER)

    write = {
        "append": lambda at: outbox.append(client.connection, event(at)),
        "insert": lambda at: client.execute(sql, row(at)),
        "append_all": lambda at: outbox.append_all(client.connection, list(map(event, range(at, at + size)))),
        "insert_all": lambda at: client.execute(sql, tuple(itertools.chain(*map(row, range(at, at + size))))),
    }[what]
    start = time.perf_counter()
    for first in range(0, count, per_transaction):
        await client.begin()
        for number in range(first, min(count, first + per_transaction), size):
            call = write(number)
            if client.is_async:
                await call
        await client.end("COMMIT")
    return {"seconds": time.perf_counter() - start}


def received(op, headers, body_base64, secrets, now, **options):
    if "tolerance" in options:
        options["tolerance"] = timedelta(seconds=options["tolerance"])
    try:
        events = receive(headers, base64.b64decode(body_base64), secrets, clock=lambda: now, **options)
    except RefusedRequestError as error:
        return {"refused": error.reason, "status": error.status, "message": str(error)}
    return listed(events)


def delivered(op, store, program=None, timeout_ms=None):
    return listed(deliver(store, program=program, **({"timeout": timeout_ms * MILLISECOND} if timeout_ms else {})))


def listed(events):
    same = ("origin", "aggregate_type", "aggregate_id", "topic", "content_type", "attributes")
    return {"result": [{"event_no": one.no, "event_type": one.type, "event_source": one.source,
                        "body_base64": base64.b64encode(one.body).decode(),
                        **{name: getattr(one, name) for name in same}} for one in events]}


async def answer(client, op, **members):
    match op:
        case "begin" if members.get("serializable"):
            await client.begin_serializable()
        case "create_schema" if "preset" in members:
            await client.create_schema(members["preset"])
        case "begin" | "create_schema":
            await getattr(client, op)()
        case "commit" | "rollback":
            await client.end(op.upper())
        case "append":
            event = event_of(members["event"])
            return outcome(members["event"], event, await client.append(event, **options_of(members)))
        case "append_all":
            events = [event_of(one) for one in members["events"]]
            results = await client.append_all(events, **options_of(members))
            return {"result": list(map(outcome, members["events"], events, results))}
        case "cancel":
            return {"result": await settled(client.outbox.cancel(client.connection, members["event_no"]))}
        case "reschedule":
            call = client.outbox.reschedule(client.connection, members["event_no"], **due_of(members))
            return {"result": await settled(call)}
        case "sql":
            await client.run(members["sql"])
        case "consume_once":
            return {"result": await client.consume_once(**members)}
        case "events":
            return {"result": [{"event_no": one.no, "event_payload": one.raw_data,
                                "not_before_ms": one.not_before and (one.not_before - EPOCH) // MILLISECOND}
                               for one in await client.events()]}
        case "time":
            return await measure(client, **members)
        case _:
            raise ValueError(f"unknown op {op}")
    return {}


def main():
    client = None
    with asyncio.Runner() as runner:
        for line in sys.stdin.buffer:
            request = json.loads(json.dumps(json.loads(line), ensure_ascii=False).replace("\uf8ff", "\ud800"))
            try:
                if request["op"] == "drivers":
                    reply = ALL_DRIVERS if os.environ.get("WAYBILL_ALL_DRIVERS") else DRIVERS
                elif request["op"] == "receive":
                    reply = received(**request)
                elif request["op"] == "deliver":
                    reply = delivered(**request)
                elif request["op"] == "connect":
                    if client:
                        complete(runner, client, client.close())
                    client = client_for(request["driver"], request["url"])
                    reply = complete(runner, client, client.connect()) or {}
                else:
                    reply = complete(runner, client, answer(client, **request))
            except InvalidEventError as error:
                reply = {"invalid": error.field, "message": str(error)}
            except EventConflictError as error:
                reply = {"conflict": error.field, "event_no": error.event_no, "message": str(error)}
            except Exception as error:
                reply = {"error": f"{type(error).__name__}: {error}"}
            print(json.dumps(reply), flush=True)
        if client:
            complete(runner, client, client.close())


if __name__ == "__main__":
    main()
