-- The inbox: what a consumer has handled.

-- name: inbox_add
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?1, ?2, ?3)
ON CONFLICT (consumer, event_no) DO NOTHING

-- name: inbox_count
SELECT COUNT(*) FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ?

-- name: inbox_forget
-- ?1 before, ?2 limit.
DELETE FROM biz_event_inbox WHERE (consumer, event_no) IN (
    SELECT consumer, event_no FROM biz_event_inbox WHERE consume_time < ?1 ORDER BY consume_time LIMIT ?2)
