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

-- name: last_published
-- The bound, the year 10000, leaves out what is no time: another program may have written text.
SELECT max(last_publish_time) FROM biz_outbox_event
WHERE publish_status = 2 AND deleted = 0 AND last_publish_time < 253402300800000000

-- name: set_claim_time
-- ?1 time, or NULL for that of the last change; ?2 ids as JSON.
UPDATE biz_outbox_event SET last_publish_time = coalesce(?1, update_time) WHERE id IN (SELECT value FROM json_each(?2))
