-- Settlements and leases. sql/mysql/queries describes the parameters.

-- name: settle_expire
UPDATE biz_outbox_event
SET publish_status = {to:expire}, next_retry_time = CASE WHEN retry_count::bigint + 1 < max_retry_count
    THEN ?::timestamptz END, fail_reason = ?, retry_count = LEAST(retry_count, 2147483646) + 1, {lease_ended}
WHERE id IN ({list}) AND version = ? AND COALESCE(locked_by, '') = ? AND {from:expire}
  AND COALESCE(lock_until <= $now, true)

-- name: settle_fail
UPDATE biz_outbox_event
SET publish_status = {to:fail}, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ?::timestamptz END,
    fail_reason = ?, retry_count = retry_count + 1, {lease_ended}
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:fail}

-- name: settle_fail_charged
UPDATE biz_outbox_event
SET publish_status = {to:fail}, retry_count = retry_count + ?,
    max_retry_count = COALESCE(NULLIF(?, 0), max_retry_count),
    next_retry_time = ?, fail_reason = ?, {lease_ended}
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:fail}

-- name: settle_reject
UPDATE biz_outbox_event
SET publish_status = {to:reject}, next_retry_time = NULL, fail_reason = ?, retry_count = retry_count + 1, {lease_ended}
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:reject}

-- name: settle_release
UPDATE biz_outbox_event SET publish_status = {to:release}, next_retry_time = ?, {lease_ended}
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:release}

-- name: settle_succeed
UPDATE biz_outbox_event SET publish_status = {to:succeed}, published_time = $now, fail_reason = NULL, {lease_ended}
WHERE id IN ({list}) AND version = ? AND locked_by = ? AND {from:succeed}

-- name: settle_successes
-- ? ids as an array, ? version, ? owner. It returns those that were not fenced.
UPDATE biz_outbox_event SET publish_status = {to:succeed}, published_time = $now, fail_reason = NULL, {lease_ended}
WHERE id = ANY (?::bigint[]) AND version = ? AND locked_by = ? AND {from:succeed} RETURNING id

-- name: lockable_rows
SELECT id FROM biz_outbox_event WHERE id IN ({list}) FOR NO KEY UPDATE SKIP LOCKED

-- name: present_rows
SELECT id FROM biz_outbox_event WHERE id IN ({list})

-- name: held
SELECT publish_channel, topic, last_publish_time, id FROM biz_outbox_event WHERE {is_leased} AND locked_by = ?

-- name: held_rows
-- The row is locked before it is judged, so that a COMMIT that is still under way is waited for.
SELECT id, version FROM (SELECT id, version, locked_by, publish_status FROM biz_outbox_event WHERE id IN ({list})
                         OFFSET 0 FOR NO KEY UPDATE) AS locked
WHERE version = ? AND locked_by = ? AND publish_status = {in_progress}

-- name: outcome_rows
SELECT id, version, publish_status, next_retry_time, COALESCE(fail_reason, '')
FROM biz_outbox_event WHERE id IN ({list}) FOR NO KEY UPDATE

-- name: extend
UPDATE biz_outbox_event SET lock_until = $now + ? * INTERVAL '1 microsecond', update_time = $now WHERE id IN ({list})

-- name: expired
SELECT id FROM biz_outbox_event WHERE {is_leased} AND id + 0 >= $open_floor
  AND COALESCE(lock_until <= $now, true)
ORDER BY lock_until NULLS FIRST, id LIMIT ?

-- name: expired_rows
SELECT id, version, COALESCE(locked_by, ''), event_type, retry_count, max_retry_count, publish_channel, topic,
    lock_until, update_time, next_retry_time IS NOT NULL AND fail_reason IS NULL
FROM biz_outbox_event WHERE id IN ({list}) AND publish_status = 1 AND deleted + 0 = 0
  AND COALESCE(lock_until <= $now, true)
ORDER BY lock_until NULLS FIRST, id

-- name: waits
-- The planner keeps one branch of the CASE. By the row value, the index finds a page among many rows of one time.
SELECT {end}, 0, id, update_time, last_publish_time, fail_reason IS NOT NULL FROM biz_outbox_event
WHERE CASE WHEN {status} = 1 THEN {is_leased} AND id + 0 >= $open_floor ELSE {is_waiting} END
  AND publish_status + 0 = {status} AND {end} > $1 AND ({end}, id) < ($2, $7)
ORDER BY {end} DESC, id DESC LIMIT $8

-- name: restart_wait
UPDATE biz_outbox_event SET {end} = ?, update_time = ?, last_publish_time = ?
WHERE id = ? AND publish_status = {status} AND {end} = ?

-- name: add_attempts
INSERT INTO waybill_attempt (event_id, event_table, attempt_time, outcome, route, took, reason)
SELECT id, ?, $now, ?, ?, ?, ? FROM biz_outbox_event WHERE id IN ({list}) RETURNING id

-- name: last_attempt_to_go
SELECT id FROM waybill_attempt ORDER BY id DESC LIMIT 1 OFFSET ?

-- name: trim_attempts
DELETE FROM waybill_attempt WHERE id <= ?
