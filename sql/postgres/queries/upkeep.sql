-- Retry, cancel, archive, purge and the ages of events. sql/mysql/queries describes the parameters.

-- name: requeue_rows
UPDATE biz_outbox_event SET publish_status = {to:requeue}, retry_count = 0, next_retry_time = $now, update_time = $now
WHERE id IN ({list}) AND {from:requeue} AND deleted + 0 = 0

-- name: reschedule_rows
UPDATE biz_outbox_event
SET publish_status = {pending}, retry_count = 0, next_retry_time = $now, update_time = $now
WHERE publish_status + 0 = ? AND id IN ({list}) AND deleted + 0 = 0

-- name: set_due_rows
UPDATE biz_outbox_event SET next_retry_time = ?, update_time = $now
WHERE id IN ({list}) AND publish_status + 0 = {pending} AND deleted + 0 = 0

-- name: cancel_dead
UPDATE biz_outbox_event SET publish_status = {to:cancel}, update_time = $now WHERE id IN ({list}) AND {dead}

-- name: cancel_rows
UPDATE biz_outbox_event SET publish_status = {to:cancel}, fail_reason = ?, {lease_ended}
WHERE id IN ({list}) AND {from:cancel} AND deleted + 0 = 0

-- name: finished
SELECT id FROM biz_outbox_event WHERE publish_status + 0 IN (2, 4) AND update_time < ?{unowed}
ORDER BY id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: archive_copy
INSERT INTO biz_outbox_event_archive ({columns}, archive_time)
SELECT {columns}, $now FROM biz_outbox_event WHERE id IN ({list})

-- name: delete_rows
DELETE FROM biz_outbox_event WHERE id IN ({list})

-- name: old_archived
SELECT id FROM biz_outbox_event_archive WHERE update_time < ? ORDER BY update_time, id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: purge_archived
DELETE FROM biz_outbox_event_archive WHERE id IN ({list})

-- name: purge_counts
SELECT {day}, event_type, publish_status, COUNT(*), MAX(id) FROM {table} WHERE id IN ({list}) AND deleted + 0 = 0
GROUP BY 1, 2, 3

-- name: book_purged
INSERT INTO biz_event_stat VALUES ({date}, ?, ?, 0, ?, $now) ON CONFLICT (stat_date, event_type, publish_status)
DO UPDATE SET purged_count = biz_event_stat.purged_count + excluded.purged_count

-- name: forget_attempts
DELETE FROM waybill_attempt WHERE attempt_time < ? AND event_table = ?

-- name: highest_id
SELECT (SELECT id FROM {table} ORDER BY id DESC LIMIT 1)

-- name: archive_copy_as
INSERT INTO biz_outbox_event_archive (id, event_no, {others}, archive_time)
SELECT ?, ?, {others}, $now FROM biz_outbox_event WHERE id = ?

-- name: latest_change
SELECT MAX(COALESCE(published_time, update_time - INTERVAL '14 hours'))
FROM (SELECT published_time, update_time FROM biz_outbox_event WHERE id <= ? ORDER BY id DESC LIMIT 8) AS lately

-- name: count_finished
SELECT /* report */ COUNT(*)
FROM (SELECT FROM {table} WHERE publish_status IN (2, 4) AND update_time < ?{unowed} LIMIT ?) AS resting

-- name: finished_between
SELECT id FROM {table} WHERE id > ? AND publish_status + 0 IN (2, 4) AND update_time >= ? AND update_time < ?
ORDER BY id LIMIT ?

-- name: redate_rows
UPDATE {table} SET update_time = ? WHERE id IN ({list})
