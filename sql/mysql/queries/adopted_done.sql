-- ? before, ? limit. Delivered, and their rows say so. Also under a clock that was ahead.
SELECT id FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 2 AND (update_time < ? OR update_time > UTC_TIMESTAMP(6) + INTERVAL 1 MINUTE)
LIMIT ? FOR UPDATE SKIP LOCKED
