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
