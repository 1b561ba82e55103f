-- The inbox: what a consumer has handled.

-- name: inbox_add
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, UTC_TIMESTAMP(6))

-- name: inbox_count
-- It locks, so that it also sees rows that are newer than the transaction's snapshot.
SELECT COUNT(*) FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ? LOCK IN SHARE MODE

-- name: inbox_forget
-- ? before, ? limit.
DELETE FROM biz_event_inbox WHERE consume_time < ? ORDER BY consume_time LIMIT ?
