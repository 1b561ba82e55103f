-- ?1 now, ?2 ids as JSON. Dead without an attempt.
UPDATE {delivery} SET publish_status = {to:reject}, next_retry_time = NULL, update_time = ?1
WHERE id IN (SELECT value FROM json_each(?2))
