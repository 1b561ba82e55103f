-- Candidates, not locked; without {kept} out of the index alone. ? from this id, ? not beyond that id, ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time IS NULL {fresh} {kept} AND id >= ? AND id <= ?
ORDER BY id LIMIT ?
