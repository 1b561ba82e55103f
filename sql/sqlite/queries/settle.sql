-- Settlements and leases: what becomes of a claimed event, and its failed attempts.

-- name: settle_expire
-- As settle_fail, but only when the lease has run out or there is none.
UPDATE biz_outbox_event
SET publish_status = {to:expire}, retry_count = retry_count + 1, fail_reason = ?6, update_time = ?4, locked_by = NULL,
    lock_until = NULL, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ?5 END
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:expire} AND coalesce(lock_until, ?4) <= ?4

-- name: settle_fail
-- ?1 id, ?2 version, ?3 owner, ?4 now, ?5 next time, ?6 reason.
UPDATE biz_outbox_event
SET publish_status = {to:fail}, retry_count = retry_count + 1, fail_reason = ?6, update_time = ?4, locked_by = NULL,
    lock_until = NULL, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ?5 END
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:fail}

-- name: settle_fail_charged
-- As settle_fail, with ?7 attempts to add, and ?8 the new limit or 0.
UPDATE biz_outbox_event
SET publish_status = {to:fail}, retry_count = retry_count + ?7,
    max_retry_count = coalesce(nullif(?8, 0), max_retry_count),
    fail_reason = ?6, update_time = ?4, locked_by = NULL, lock_until = NULL, next_retry_time = ?5
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:fail}

-- name: settle_reject
-- ?1 id, ?2 version, ?3 owner, ?4 now, ?5 unused, ?6 reason.
UPDATE biz_outbox_event
SET publish_status = {to:reject}, retry_count = retry_count + 1, fail_reason = ?6, update_time = ?4, locked_by = NULL,
    lock_until = NULL, next_retry_time = NULL
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:reject}

-- name: settle_release
-- ?1 id, ?2 version, ?3 owner, ?4 now, ?5 due time.
UPDATE biz_outbox_event
SET publish_status = {to:release}, next_retry_time = ?5, update_time = ?4, locked_by = NULL, lock_until = NULL
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:release}

-- name: settle_succeed
-- ?1 id, ?2 version, ?3 owner, ?4 now.
UPDATE biz_outbox_event
SET publish_status = {to:succeed}, published_time = ?4, update_time = ?4, fail_reason = NULL, locked_by = NULL,
    lock_until = NULL
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND {from:succeed}

-- name: settle_succeed_rows
-- ?1 ids as JSON, ?2 version, ?3 owner, ?4 now: events of one owner that all have one version.
UPDATE biz_outbox_event
SET publish_status = {to:succeed}, published_time = ?4, update_time = ?4, fail_reason = NULL, locked_by = NULL,
    lock_until = NULL
WHERE id IN (SELECT value FROM json_each(?1)) AND version = ?2 AND locked_by = ?3 AND {from:succeed}

-- name: held
-- ?1 owner.
SELECT publish_channel, topic, last_publish_time, id FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND locked_by = ?1

-- name: extend
-- ?1 id, ?2 version, ?3 owner, ?4 now, ?5 lock_until.
UPDATE biz_outbox_event SET lock_until = ?5, update_time = ?4
WHERE id = ?1 AND version = ?2 AND locked_by = ?3 AND publish_status = {in_progress}

-- name: expired
-- ?1 now, ?2 limit.
SELECT id, version, coalesce(locked_by, ''), event_type, retry_count, max_retry_count, publish_channel, topic,
       lock_until, update_time, next_retry_time IS NOT NULL AND fail_reason IS NULL
FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND coalesce(lock_until, ?1) <= ?1
ORDER BY lock_until, id LIMIT ?2

-- name: waits
-- ?1 those that end after this; ?2, ?3: go on before this end and id; ?4 limit. The farthest first. In two parts, so
-- that a page among many rows of one time is found by the index, too.
SELECT {end}, 0, id, update_time, last_publish_time, fail_reason IS NOT NULL FROM biz_outbox_event INDEXED BY {index}
WHERE publish_status = {status} AND deleted = 0 AND {end} = ?2 AND id < ?3
UNION ALL
SELECT {end}, 0, id, update_time, last_publish_time, fail_reason IS NOT NULL FROM biz_outbox_event INDEXED BY {index}
WHERE publish_status = {status} AND deleted = 0 AND {end} > ?1 AND {end} < ?2
ORDER BY 1 DESC, 3 DESC LIMIT ?4

-- name: restart_wait
-- ?1 the new end, ?2 now, ?3 the claim's time, ?4 id, ?5 the end as it was read.
UPDATE biz_outbox_event SET {end} = ?1, update_time = ?2, last_publish_time = ?3
WHERE id = ?4 AND publish_status = {status} AND {end} = ?5

-- name: add_attempt
-- ?1 event id, ?2 event table, ?3 now, ?4 outcome, ?5 route, ?6 microseconds, ?7 reason.
INSERT INTO waybill_attempt (event_id, event_table, attempt_time, outcome, route, took, reason)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)

-- name: trim_attempts
-- ?1 the last id that goes.
DELETE FROM waybill_attempt WHERE id <= ?1
