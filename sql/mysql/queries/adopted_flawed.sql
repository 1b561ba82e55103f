-- Rows that this transaction has found unfit to be events.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = {flawed}
