-- The inbox: what a consumer has handled.

-- name: inbox_add
{past_snapshot}INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, UTC_TIMESTAMP(6))

-- name: inbox_count
SELECT COUNT(*) FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ?

-- name: inbox_forget
-- ? before, ? limit.
DELETE FROM biz_event_inbox WHERE consume_time < ? ORDER BY consume_time LIMIT ?
