"""The statements that compare waybill's tables with the expected ones, and those about repeated numbers and ids."""

from tests.stores.sql.cases import CANCELLED, ONE, case, rows
from tests.stores.sql.world import NOW

ANOTHER = "UPDATE biz_outbox_event_archive SET event_no = 'other' WHERE id = 3"


def archived(w, ids):
    return [f"E{n}" for n in ids if any(e.id == n for e in w.archive)]


def in_both(w, ids):
    return [number for number in archived(w, ids) if any(e.event_no == number for e in w.event)]


case("null_rows", lambda w: [sum(e.lock_until is None for e in w.event)], [], names={"column": "lock_until"})
case("repeated_numbers", lambda w: [min(len(in_both(w, [ONE])), 1)], [],
     names={"table": "(SELECT event_no FROM biz_outbox_event UNION ALL "
                     "SELECT event_no FROM biz_outbox_event_archive WHERE id = 5) AS both_tables"})
case("archived_numbers", lambda w: in_both(w, [2, 5]), sqlite=['["E2", "E3", "E5"]'], after=ANOTHER)
case("archived_numbers", lambda w: archived(w, [2, 5]), mysql=[], names={"list": "'E2', 'E3', 'E5'"}, after=ANOTHER)
case("number_of_row", rows(lambda e: e.id == ONE, lambda e: e.event_no), [ONE])
case("archived_id", rows(lambda e: e.id == ONE, of="archive"), [ONE])
case("renumber", rows(lambda e: e.id == ONE), ["E5#5", ONE])
case("change_scheduled", rows(lambda e: e.id == ONE), [CANCELLED, NOW, "why", NOW, ONE])
case("lock_event", rows(lambda e: e.id == ONE), mysql=[ONE], postgres=[ONE])
case("set_aside", rows(lambda e: e.id == ONE), ["E5#5", CANCELLED, "why", NOW, ONE])
case("archive_copy_as", rows(lambda e: e.id == ONE, lambda e: 99), sqlite=[99, "E5#5", NOW, ONE],
     mysql=[99, "E5#5", ONE],
     names={"others": "aggregate_type, aggregate_id, event_type, event_version, event_source, publish_channel, "
                      "event_payload, publish_status, retry_count, max_retry_count, version, deleted, create_time, "
                      "update_time"})
