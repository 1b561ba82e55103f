-- ? owner, ? lock_until, ? now, ? now, ids… By the primary key: the other index is where deadlocks come from.
-- No counter may leave INT, now or when the event is settled: the statement would fail for all its rows.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:claim}, locked_by = ?, lock_until = ?, last_publish_time = ?, update_time = ?,
    version = version % 2147483647 + 1, retry_count = LEAST(retry_count, 2147483646)
WHERE id IN ({list}) AND {from:claim}
