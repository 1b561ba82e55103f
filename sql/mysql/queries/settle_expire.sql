-- As settle_fail, but only when the lease has run out. Another program may have set the row in progress.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:expire}, next_retry_time = CASE WHEN retry_count + 1 < max_retry_count THEN ? END,
    fail_reason = ?, retry_count = LEAST(retry_count + 1, 2147483647), update_time = UTC_TIMESTAMP(6),
    locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND version = ? AND COALESCE(locked_by, '') = ? AND {from:expire}
  AND lock_until <= UTC_TIMESTAMP(6)
