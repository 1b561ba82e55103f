-- Archiving and purging.

-- name: number_of_row
-- This and the next two serve a row whose id or number the archive has already: see sql/claim/repetitions.hpp.
SELECT event_no FROM biz_outbox_event WHERE id = ?

-- name: archived_id
SELECT id FROM biz_outbox_event_archive WHERE id = ?

-- name: renumber
-- ? number, ? id.
UPDATE biz_outbox_event SET event_no = ? WHERE id = ?

-- name: set_aside
-- ? number, ? status, ? reason, ? now, ? id: an event that this transaction has claimed is cancelled or dead.
UPDATE biz_outbox_event
SET event_no = ?, publish_status = ?, fail_reason = ?, update_time = ?, next_retry_time = NULL, locked_by = NULL,
    lock_until = NULL
WHERE id = ?

-- name: change_scheduled
-- ? status, ? due time, ? reason, ? now, ? id: see sql/scheduled_changes.hpp.
{past_snapshot}UPDATE biz_outbox_event SET publish_status = ?, next_retry_time = ?, fail_reason = ?, update_time = ?
WHERE id = ?

-- name: finish_times
-- ? limit. Here and below, {unowed} has only the bounds of the keys: see sql/removal_scope.hpp.
SELECT id, CASE WHEN publish_status IN (2, 4) THEN update_time END FROM biz_outbox_event
WHERE 1 = 1{unowed} ORDER BY id LIMIT ?

-- name: adopted_finish_times
-- ? limit.
SELECT {key_bound}, CASE WHEN {finished_by_key} AND {visible} THEN {finished_time} END FROM {source} AS t{by_key}
WHERE {has_key}{unowed} ORDER BY {key_order} LIMIT ?

-- name: replace_dead
-- ? the fourteen columns of the new event, ? due time, ? create_time, ? now, ? id. The row keeps only its place.
UPDATE biz_outbox_event
SET event_no = ?, aggregate_type = ?, aggregate_id = ?, event_type = ?, event_version = ?, event_source = ?,
    publish_channel = ?, topic = ?, routing_key = ?, event_payload = ?, event_headers = ?, trace_id = ?, remark = ?,
    max_retry_count = ?, next_retry_time = ?, create_time = ?, update_time = ?, publish_status = {to:requeue},
    retry_count = 0, version = 0, fail_reason = NULL, last_publish_time = NULL
WHERE id = ? AND {from:requeue} AND deleted = 0
