-- Delivered events, read again for a subscriber.

-- name: published
-- ? time, ? time, ? id: go on after them; ? limit.
SELECT {what} FROM biz_outbox_event FORCE INDEX ({index})
WHERE publish_status = 2 AND deleted = 0 AND last_publish_time >= ? AND (last_publish_time > ? OR id > ?)
ORDER BY last_publish_time, id LIMIT ?
