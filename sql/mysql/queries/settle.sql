-- Settlements and leases: what becomes of a claimed event, and its failed attempts.

-- name: settle_expire
-- As settle_fail, but only when the lease has run out. Another program may have set the row in progress.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:expire}, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ? END,
    fail_reason = ?, retry_count = LEAST(retry_count + 1, 2147483647), update_time = UTC_TIMESTAMP(6),
    locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND COALESCE(locked_by, '') = ? AND {from:expire}
  AND (lock_until IS NULL OR lock_until <= UTC_TIMESTAMP(6))

-- name: settle_fail
-- ? next time, ? reason, ids…, ? version, ? owner. Assignments go from left to right: retry_count comes last.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:fail}, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ? END,
    fail_reason = ?, retry_count = retry_count + 1, update_time = UTC_TIMESTAMP(6),
    locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:fail}

-- name: settle_fail_charged
-- ? attempts to add, ? the new limit or 0, and then as settle_fail.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:fail}, retry_count = retry_count + ?,
    max_retry_count = COALESCE(NULLIF(?, 0), max_retry_count),
    next_retry_time = ?, fail_reason = ?, update_time = UTC_TIMESTAMP(6), locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:fail}

-- name: settle_reject
-- ? reason, ids…, ? version, ? owner.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:reject}, next_retry_time = NULL, fail_reason = ?, retry_count = retry_count + 1,
    update_time = UTC_TIMESTAMP(6), locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:reject}

-- name: settle_release
-- ? due time, ids…, ? version, ? owner.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:release}, next_retry_time = ?, update_time = UTC_TIMESTAMP(6), locked_by = NULL,
    lock_until = NULL
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:release}

-- name: settle_succeed
-- ids…, ? version, ? owner.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:succeed}, published_time = UTC_TIMESTAMP(6), update_time = UTC_TIMESTAMP(6),
    fail_reason = NULL, locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:succeed}

-- name: lockable_rows
-- ids…: locks those that nobody else has locked.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list}) FOR UPDATE SKIP LOCKED

-- name: present_rows
-- ids…: those that exist, locked or not.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list})

-- name: adopted_lockable_rows
-- ids…: as lockable_rows, together with their rows in the user's table.
SELECT d.id FROM {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
WHERE d.id IN ({list}) FOR UPDATE SKIP LOCKED

-- name: adopted_present_rows
-- ids…: those that have a row in the user's table, locked or not.
SELECT d.id FROM {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
WHERE d.id IN ({list})

-- name: held
-- ? owner.
SELECT publish_channel, topic, last_publish_time, id FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 1 AND deleted = 0 AND locked_by = ?

-- name: held_rows
-- ids…, ? version, ? owner: what that owner holds. After a COMMIT without an answer, and for heartbeats.
SELECT id, version FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND publish_status = {in_progress}
FOR UPDATE

-- name: outcome_rows
-- ids…: how they stand after a COMMIT without an answer.
SELECT id, version, publish_status, next_retry_time, COALESCE(fail_reason, '')
FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list}) FOR UPDATE

-- name: extend
-- ? microseconds, ids…
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET lock_until = UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND, update_time = UTC_TIMESTAMP(6)
WHERE id IN ({list})

-- name: expired
-- ? limit. No index has lock_until, so this reads every event in progress.
SELECT id FROM biz_outbox_event
WHERE publish_status = 1 AND deleted = 0 AND (lock_until IS NULL OR lock_until <= UTC_TIMESTAMP(6))
ORDER BY lock_until, id LIMIT ?

-- name: expired_rows
-- ids…: those whose lease is still over. Not locked: the settling UPDATE looks again.
SELECT id, version, COALESCE(locked_by, ''), event_type, retry_count, max_retry_count, publish_channel, topic,
    lock_until, update_time, next_retry_time IS NOT NULL AND fail_reason IS NULL
FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND publish_status = 1 AND deleted = 0 AND (lock_until IS NULL OR lock_until <= UTC_TIMESTAMP(6))
ORDER BY lock_until, id

-- name: waits
-- ? those that end after this; go on before ? end, ? ? end and tries, ? ? ? end, tries and id; ? limit. The farthest
-- first, in the order of either claim index. Not locked: restart_wait looks again.
SELECT {end}, {tries}, id, update_time, last_publish_time, fail_reason IS NOT NULL
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = {status} AND deleted = 0 AND {end} > ?
  AND ({end} < ? OR ({end} = ? AND {tries} < ?) OR ({end} = ? AND {tries} = ? AND id < ?))
ORDER BY {end} DESC, {by_tries} id DESC LIMIT ?

-- name: restart_wait
-- ? the new end, ? now, ? the claim's time, ? id, ? the end as it was read.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY) SET {end} = ?, update_time = ?, last_publish_time = ?
WHERE id = ? AND publish_status = {status} AND {end} = ?

-- name: add_attempts
-- ? event table, ? outcome, ? route, ? microseconds, ? reason, ids… In small letters the time stays UTC, in whatever
-- zone the events are kept: see mysql_zone.cpp.
INSERT INTO waybill_attempt (event_id, event_table, attempt_time, outcome, route, took, reason)
SELECT id, ?, utc_timestamp(6), ?, ?, ?, ? FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list})

-- name: last_attempt_to_go
-- ? how many stay. Counted, because ids have gaps: in a cluster they rise by the number of its nodes.
SELECT id FROM waybill_attempt ORDER BY id DESC LIMIT 1 OFFSET ?

-- name: trim_attempts
-- ? the last id that goes. As a subquery here, that one would be locked for reading first: two relays would deadlock.
DELETE FROM waybill_attempt WHERE id <= ? ORDER BY id
