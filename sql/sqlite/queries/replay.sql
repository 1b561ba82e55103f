-- Delivered events, read again for a subscriber.

-- name: published
-- ?1, ?2: go on after this time and id; ?3 limit.
SELECT {what} FROM biz_outbox_event {index}
WHERE publish_status = 2 AND deleted = 0 AND (last_publish_time, id) > (?1, ?2)
ORDER BY last_publish_time, id LIMIT ?3

-- name: published_index
-- Delivered events by the time of their publication; made by the first replay, so that a store without one need not
-- pay for it.
CREATE INDEX IF NOT EXISTS idx_outbox_published ON biz_outbox_event (last_publish_time)
    WHERE publish_status = 2 AND deleted = 0
