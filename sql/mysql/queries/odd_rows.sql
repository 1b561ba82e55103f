-- The highest id, and how many rows have a status that is none.
SELECT MAX(id), (SELECT COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
                 WHERE (publish_status < 0 OR publish_status > 4) AND deleted = 0)
FROM biz_outbox_event
