-- Rows that this transaction has found unfit to be events.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery}
WHERE publish_status = {flawed} AND deleted = 0 AND lock_until IS NULL
