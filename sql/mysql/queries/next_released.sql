-- With the seed's index, ? tries: how often the next new events were tried of those tried more often. Reads no rows.
SELECT retry_count FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time IS NULL AND retry_count > ? AND retry_count <> 0
ORDER BY retry_count LIMIT 1
