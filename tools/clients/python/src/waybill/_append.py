"""The steps of `append`, as tools/clients/README.md lists them."""

import json
import logging
import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from itertools import chain, groupby
from typing import Any

from . import _json, _time
from ._drivers import BaseLink
from ._errors import EventConflictError, InvalidEventError, WaybillError, of_event, refusal
from ._options import OutboxOptions
from ._row import COLUMNS, DUE, HEADERS, ID, PAYLOAD, Row, difference, event_id
from ._sql import Columns
from ._steps import Steps, native_error, require_transaction
from ._types import AppendResult, Status

Holders = dict[str, Row]
"""For each number that is settled, the row that was found or written."""

_INSERTED = AppendResult(Status.INSERTED)
_STATUS_CANCELLED, _SECOND = "4", 1_000_000
_MYSQL = ("mysql", "mariadb")
_ROUNDS, _BATCH_ROWS, _BATCH_CHARACTERS = 5, 1000, 2**20
_DEFAULTS = {"event_version": "1", "publish_channel": "MQ", "max_retry_count": "40"}
_DUPLICATE_KEY, _INVALID_JSON, _JSON_TOO_DEEP, _CHECK_FAILED = 1062, 3140, 3157, 4025


def append_all(link: BaseLink, outbox: OutboxOptions, rows: list[list[Any]]) -> Steps[list[AppendResult]]:
    yield from require_transaction(link)
    to_lock = yield from _lock(link, outbox, rows)
    clock = None
    has_instant = [isinstance(row[DUE], datetime) for row in rows]
    firsts: Holders = {}
    for row in rows:
        try:
            if outbox.id_generator and row[ID] is None:
                row[ID] = event_id(outbox.id_generator())
            if row[DUE] is not None:
                clock = clock or (yield link.sql("clock"), None)[0]
                row[DUE] = _time.to_store(row[DUE], *clock)
        except InvalidEventError as error:
            raise of_event(row[0], error) from None
        firsts.setdefault(row[0], row)
    if link.dialect == "mysql":
        yield from _warn_of_rounding(link, outbox, rows)
    holders: Holders = {}
    for batch in _batches(list(firsts.values())):
        yield from _write(link, batch, holders, to_lock)
    results = []
    for row, is_timed in zip(rows, has_instant, strict=True):
        holder = holders[row[0]]
        if holder is not row and holder is firsts[row[0]]:
            holder = _as_found(holder, clock and _time.to_store(timedelta(), *clock))
        results.append(_INSERTED if holder is row else _repetition(row, holder, is_timed))
    return results


def _lock(link: BaseLink, outbox: OutboxOptions, rows: list[list[Any]]) -> Steps[str | None]:
    """Locks the aggregates. Returns the name of one that is left to PostgreSQL's `lock_and_insert`."""
    if not outbox.lock_aggregates or link.dialect == "sqlite" or not rows:
        return None
    # The order of code points is that of UTF-8's bytes, in which every writer locks.
    names = sorted({f"{row[1]}/{row[2]}" for row in rows})
    if link.dialect in _MYSQL:
        for first in range(0, len(names), _BATCH_ROWS):
            some = names[first : first + _BATCH_ROWS]
            yield link.sql("lock", len(some)), some
    elif len(rows) == 1 and rows[0][ID] is None and not outbox.id_generator:
        return names[0]
    else:
        yield link.sql("lock"), [json.dumps(names)]
    return None


def _as_found(written: Row, now: str | None) -> Row:
    """Returns a row of this call as the statement `find` would."""
    is_waiting = written[DUE] and now and int(written[DUE]) > int(now)
    return [*written[: HEADERS + 1], "0", written[DUE], None if is_waiting else now]


def _repetition(row: Row, found: Row, has_instant: bool) -> AppendResult:
    status, due, passed = found[HEADERS + 1 :]
    if field := difference(row, found):
        raise EventConflictError(row[0], field)
    # A relay replaces a due time once it has come, so a time that has passed says nothing about the event.
    is_comparable = has_instant and (passed is None or int(row[DUE]) > int(passed))
    if is_comparable and (due is None or abs(int(row[DUE]) - int(due)) >= _SECOND):
        raise EventConflictError(row[0], COLUMNS[DUE])
    return AppendResult(Status.CANCELLED if status == _STATUS_CANCELLED else Status.DUPLICATE)


def _warn_of_rounding(link: BaseLink, outbox: OutboxOptions, rows: list[list[Any]]) -> Steps[None]:
    # The note goes into the instance's dictionary because the options are frozen.
    if "_has_met_rounding" in vars(outbox):
        return
    for row in rows:
        texts = f"{row[PAYLOAD]} {row[HEADERS]}"
        if _json.has_long_digits(texts) and _json.is_rounded(texts):
            if (yield link.sql("rounds"), None):
                logging.getLogger("waybill").warning(
                    "event %r: a number in it loses digits (further such events are not named): MySQL's JSON type "
                    "rounds numbers to about 16 digits, except 64-bit integers; write longer ones as strings, or make "
                    "biz_outbox_event.event_payload LONGTEXT",
                    row[0],
                )
            vars(outbox)["_has_met_rounding"] = True
            return


def _batches(rows: list[Row]) -> Iterator[list[Row]]:
    for _, run in groupby(rows, lambda row: row[ID] is None):
        batch: list[Row] = []
        room = _BATCH_CHARACTERS
        for row in run:
            size = len(row[PAYLOAD]) + len(row[HEADERS] or "")
            if batch and (size > room or len(batch) == _BATCH_ROWS):
                yield batch
                batch, room = [], _BATCH_CHARACTERS
            batch.append(row)
            room -= size
        yield batch


def _write(link: BaseLink, batch: list[Row], holders: Holders, to_lock: str | None) -> Steps[None]:
    """Settles every number of the batch, or raises."""
    left = batch
    if link.dialect in _MYSQL and (yield from _is_any_taken(link, batch)):
        left = yield from _find(link, "find", left, holders)
    rounds = 0
    while left:
        tried = left
        clash = yield from _insert(link, tried, holders, to_lock)
        if not (left := [row for row in tried if row[0] not in holders]):
            return
        left = yield from _find(link, "find", left, holders)
        if len(left) == len(tried) and link.dialect in _MYSQL:
            left = yield from _find(link, "find_latest", left, holders)
        if clash and len(left) == len(tried):
            if len(left) == 1:
                raise clash
            # No stored number explains the clash: an id is taken, or the table takes two spellings for one number.
            for row in left:
                yield from _write(link, [row], holders, to_lock)
            return
        if left and not clash:
            # The row that held the number was purged between two statements, or the sequence is behind the ids.
            rounds += 1
            if rounds == _ROUNDS or any(holders.get(row[0]) is row for row in tried[tried.index(left[0]) :]):
                raise WaybillError(
                    f"event {left[0][0]!r} was not inserted, yet no row has its number; run `waybill doctor`"
                )


def _is_any_taken(link: BaseLink, rows: list[Row]) -> Steps[bool]:
    [(state,)] = yield link.sql("look", len(rows)), [row[0] for row in rows] * 2
    if state not in ("free", "taken"):
        raise WaybillError(f"the connection's character set is {state}, which would damage text; connect with utf8mb4")
    return bool(state == "taken")


def _find(link: BaseLink, name: str, rows: list[Row], holders: Holders) -> Steps[list[Row]]:
    """Settles the numbers that the statement finds, and returns the other rows."""
    numbers = [row[0] for row in rows]
    stored = yield link.sql(name, len(rows)), numbers * (2 if name == "find" else 1)
    # A table that Waybill did not create may ignore case, and answer with another spelling.
    found = {numbers[0] if len(numbers) == 1 else row[0]: row for row in reversed(stored)}
    holders.update((number, found[number]) for number in numbers if number in found)
    return [row for row in rows if row[0] not in found]


def _insert_list(link: BaseLink, rows: list[Row]) -> tuple[str, Row]:
    """Returns the statement with as few parameters as the rows allow, since each costs time."""
    columns: Columns = ()
    shared: Columns = ()
    in_each_row, once = [], []
    for column, values in zip(COLUMNS, zip(*rows, strict=True), strict=True):
        value = values[0]
        is_same = column not in ("event_no", "event_payload") and values.count(value) == len(rows)
        if is_same and value is None:
            continue
        if is_same and value == _DEFAULTS.get(column):
            columns += ((column, value if value.isdigit() else f"'{value}'"),)
        elif is_same and link.dialect == "postgres":
            shared += ((column, None),)
            once.append(value)
        else:
            columns += ((column, None),)
            in_each_row.append(values)
    parameters = [*once, *chain.from_iterable(zip(*in_each_row, strict=True))]
    return link.sql("insert_list", len(rows), columns, shared), parameters


def _insert(link: BaseLink, rows: list[Row], holders: Holders, to_lock: str | None) -> Steps[Exception | None]:
    """Settles the rows that were written. Returns the driver's error if a key refused them all."""
    is_mysql, first = link.dialect in _MYSQL, rows[0]
    is_list = len(rows) > 1 or first[ID] is not None
    try:
        if not is_list:
            values = first[:ID] if is_mysql else [*first[:ID], first[0]]
            name, values = ("lock_and_insert", [to_lock, *values]) if to_lock else ("insert", values)
            changed = yield link.sql(name), values
            written = rows if is_mysql or changed else []
        elif link.dialect == "postgres":
            numbers = {number for (number,) in (yield _insert_list(link, rows))}
            written = [row for row in rows if row[0] in numbers]
        else:
            yield _insert_list(link, rows)
            written = rows
    except Exception as error:
        code, message = native_error(error)
        if code == _DUPLICATE_KEY or (is_list and link.dialect == "sqlite" and "constraint" in message):
            return error
        _raise_if_json_refused(error, rows)
        raise
    holders.update({row[0]: row for row in written})
    return None


def _raise_if_json_refused(error: Exception, rows: list[Row]) -> None:
    """MySQL and MariaDB refuse some valid JSON: more than 31 levels on MariaDB, and half a surrogate pair."""
    code, message = native_error(error)
    named = re.search("event_payload|event_headers", message)
    if code not in (_INVALID_JSON, _JSON_TOO_DEEP) and not (code == _CHECK_FAILED and named):
        return
    places = [COLUMNS.index(named[0])] if named else [PAYLOAD, HEADERS]
    # The server does not say which row it means.
    suspects = [(row[place] or "", row[0], COLUMNS[place]) for row in rows for place in places]
    _, number, column = max(suspects, key=lambda one: (_json.has_half_a_pair(one[0]), _json.depth(one[0])))
    kind = "valid JSON" if column == "event_payload" else "a valid JSON object"
    fault = f"is not {kind} for this server (error {code}); MariaDB takes 31 levels, and MySQL 100"
    raise of_event(number, refusal(column, fault)) from error
