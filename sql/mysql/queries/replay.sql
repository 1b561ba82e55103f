-- Delivered events, read again for a subscriber.

-- name: published
-- ? time, ? time, ? id: go on after them; ? limit.
SELECT {what} FROM biz_outbox_event FORCE INDEX ({index})
WHERE publish_status = 2 AND deleted = 0 AND last_publish_time >= ? AND (last_publish_time > ? OR id > ?)
ORDER BY last_publish_time, id LIMIT ?

-- name: last_published
-- idx_published may not be there: among the last 500 that were delivered, by id and by the time of their retry.
SELECT MAX(last_publish_time) FROM (
    (SELECT last_publish_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 2 AND next_retry_time IS NULL AND retry_count = 0 ORDER BY id DESC LIMIT 500)
    UNION ALL
    (SELECT last_publish_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 2 ORDER BY next_retry_time DESC LIMIT 500)) AS lately

-- name: set_claim_time
-- ? time, or NULL for that of the last change; ids…
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET last_publish_time = COALESCE(?, update_time), update_time = update_time WHERE id IN ({list})
