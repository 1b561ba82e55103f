-- Lookups by operators and consumers.

-- name: newest_rows
-- A sample of what the writers send.
SELECT {what} FROM biz_outbox_event ORDER BY id DESC LIMIT 1000

-- name: inbox_find
SELECT event_no FROM biz_event_inbox WHERE consumer = ? AND event_no = ?

-- name: attempts
-- ? event id, ? event table.
SELECT attempt_time, outcome, route, took, reason FROM waybill_attempt
WHERE event_id = ? AND event_table = ? ORDER BY id

-- name: create_time_of
SELECT create_time FROM biz_outbox_event WHERE id = ?

-- name: sample_waiting
-- ? now, ? limit. The backlog without what is scheduled for later. In no order, so that the search ends at the limit.
SELECT {columns} FROM biz_outbox_event
WHERE deleted = 0 AND publish_status IN (0, 1, 3) AND NOT {dead}
  AND (publish_status <> 0 OR next_retry_time IS NULL OR next_retry_time <= ?)
LIMIT ?

-- name: recent_attempts
-- ? event table, ? limit.
SELECT attempt_time, outcome, route, took, reason, event_id FROM waybill_attempt
WHERE event_table = ? ORDER BY id DESC LIMIT ?

-- name: count_in_one_pass
-- For a table without the usual indexes. Status, channel, topic, events, dead ones, the first id that is not dead.
SELECT /* report */ publish_status, CASE WHEN publish_status IN (0, 1, 3) THEN publish_channel END,
    CASE WHEN publish_status IN (0, 1, 3) THEN topic END, COUNT(*), COUNT(CASE WHEN {dead} THEN 1 END),
    MIN(CASE WHEN NOT {dead} THEN id END)
FROM biz_outbox_event WHERE deleted = 0 GROUP BY 1, 2, 3
