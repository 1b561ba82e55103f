-- Write-once delivery: reading new events without a claim, and writing their rows afterwards. In a list of ids that
-- follow each other, `IN ({list})` becomes a range.

-- name: new_events
-- One statement, so one snapshot, with rows of four kinds: the id of a new event; a blocker with its aggregate; the
-- id 0 if some new event is not where the index has the others; and the first due times. Without the casts, the ids
-- would come as DECIMAL, and those from 2^63 could not be read.
-- ? ? the ids to skip; {ours}; ? limit; ? ? whether dead events block; ? limit; ? limit of the pending events beyond
-- the horizon (see kHoldHorizon) that are looked at; ? whether the index has retry_count.
(SELECT id, NULL, NULL, CAST(NULL AS DATETIME(6)) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 0 AND next_retry_time IS NULL {fresh} AND (id < ? OR id > ?) {ours}
 ORDER BY id LIMIT ?)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, CASE WHEN {scheduled} THEN next_retry_time END
 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE (publish_status = 1 OR (publish_status = 0 AND next_retry_time <= {horizon})
        OR (publish_status = 3 AND (next_retry_time IS NOT NULL OR ? = 1)))
   AND deleted = 0 AND (? = 1 OR NOT {dead})
 LIMIT ?)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, NULL FROM (
     SELECT id, aggregate_type, aggregate_id, {scheduled} AS is_scheduled
     FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 0 AND next_retry_time > {horizon} AND deleted = 0 ORDER BY next_retry_time LIMIT ?) AS far
 WHERE NOT is_scheduled)
UNION ALL
(SELECT CAST(0 AS UNSIGNED), NULL, NULL, NULL FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE ? = 1 AND publish_status = 0 AND next_retry_time IS NULL AND retry_count <> 0 AND deleted = 0 LIMIT 1)
UNION ALL
(SELECT CAST(NULL AS UNSIGNED), NULL, NULL, next_retry_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 0 AND next_retry_time IS NOT NULL AND deleted = 0 ORDER BY next_retry_time LIMIT 1)
UNION ALL
(SELECT CAST(NULL AS UNSIGNED), NULL, NULL, next_retry_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 3 AND next_retry_time IS NOT NULL AND retry_count < max_retry_count AND deleted = 0
 ORDER BY next_retry_time LIMIT 1)

-- name: in_partitions
-- A part of new_events. ? one bit for each partition. The hash is of UTF-8, whatever the column has.
AND (CAST(? AS UNSIGNED) >> (CRC32(CONVERT(aggregate_id USING utf8mb4)) % 64)) & 1 = 1

-- name: read_unclaimed
-- ids…
SELECT {columns} FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list}) ORDER BY id

-- name: lock_unclaimed
-- ids…: those that nobody else has locked, and whether they are still new.
SELECT id, event_no, publish_status, {from:complete} AND next_retry_time IS NULL AND deleted = 0, version
FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list}) FOR UPDATE SKIP LOCKED

-- name: complete_rows
-- ? when they were sent, ? when they were delivered, ids… of rows that lock_unclaimed has found new.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:complete}, last_publish_time = ?, published_time = ?, update_time = UTC_TIMESTAMP(6),
    version = version % 2147483647 + 1, fail_reason = NULL, locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND {from:complete}

-- name: offered_keys
-- ids…: what subscriptions know an event by.
SELECT id, event_no, create_time, aggregate_id, event_type
FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list})

-- name: note_gone_at
-- ? microseconds, ? id: as note_gone, for a position that no row has.
INSERT INTO waybill_note (name, value) VALUES ('gone', CONCAT(LPAD(GREATEST(?, 0), 20, '0'), '.', LPAD(?, 20, '0')))
ON DUPLICATE KEY UPDATE value = GREATEST(waybill_note.value, VALUES(value))

-- name: lock_note
-- ? name. Others may read it, but not change it until the transaction ends.
SELECT value FROM waybill_note WHERE name = ? LOCK IN SHARE MODE
