"""What the statements must select by which background maintenance reads a table in pages."""

from tests.stores.sql.adopted_models import live
from tests.stores.sql.cases import LIMIT, case, rows, unsettled
from tests.stores.sql.models import MAKES_NO_DIFFERENCE, cell, is_final


def rows_to_count(w):
    for moved, table in enumerate(("event", "archive")):
        for e in rows(lambda e: 4 <= e.id <= 9, lambda e: e, table, limit=LIMIT)(w):
            yield e.id, *cell(e)[:2], -1 if e.deleted else e.publish_status, moved


case("rows_to_count", rows_to_count, [4, 9, LIMIT] * 2, columns=5)
case("unfinished_ids", rows(unsettled, lambda e: (e.id, e.publish_status)), [], columns=2)
case("finish_times", rows(lambda e: True, lambda e: (e.id, e.update_time if is_final(e) else None), limit=LIMIT),
     [LIMIT], columns=2)
case("adopted_finish_times", rows(lambda t: t.id != 7, lambda t: (t.id, t.update_time if live(t) else None), "archive"),
     [99], columns=2, names={"key_order": "t.id", "key_bound": "t.id"})
MAKES_NO_DIFFERENCE["finish_times"] = "without 1 = 1"
