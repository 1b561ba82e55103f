-- ids… Dead without an attempt.
UPDATE {delivery} FORCE INDEX (PRIMARY)
SET publish_status = {to:reject}, next_retry_time = NULL, update_time = UTC_TIMESTAMP(6) WHERE id IN ({list})
