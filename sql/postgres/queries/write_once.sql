-- Write-once delivery. sql/mysql/queries describes the parameters.

-- name: new_events
-- Two ranges, so that the ids to skip are not read. The second part stands behind a UNION ALL, and is read only if the
-- first leaves room. $1, $2 the ids to skip; {ours}; limit; whether dead events block, twice; two limits.
(SELECT id, NULL, NULL, NULL::timestamptz FROM (
    (SELECT id, aggregate_id FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $new_floor AND id + 0 < ?
     ORDER BY id + 0)
    UNION ALL
    (SELECT id, aggregate_id FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $new_floor AND id + 0 > ?
     ORDER BY id + 0)) AS fresh
 WHERE true {ours} LIMIT ?)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, CASE WHEN {scheduled} THEN next_retry_time END FROM (
    SELECT * FROM biz_outbox_event WHERE {is_leased} AND id + 0 >= $open_floor
    UNION ALL
    SELECT * FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time <= {horizon}
    UNION ALL
    SELECT * FROM biz_outbox_event
    WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NOT NULL AND (? = 1 OR NOT {dead})
    UNION ALL
    SELECT * FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NULL AND ? = 1
 ) AS blockers LIMIT ?)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, NULL FROM (
     SELECT id, aggregate_type, aggregate_id, {scheduled} AS is_scheduled FROM biz_outbox_event
     WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time > {horizon}
     ORDER BY next_retry_time LIMIT ?) AS far
 WHERE NOT is_scheduled)
UNION ALL
SELECT NULL, NULL, NULL, due FROM (
    SELECT LEAST(({scheduled_times} ORDER BY 1 LIMIT 1), ({retry_times} ORDER BY 1 LIMIT 1)) AS due OFFSET 0) AS waiting
WHERE due IS NOT NULL

-- name: in_partitions
AND (? >> waybill_partition(aggregate_id)) & 1 = 1

-- name: read_unclaimed
SELECT {columns} FROM biz_outbox_event WHERE id IN ({list}) ORDER BY id

-- name: lock_unclaimed
SELECT id, event_no, publish_status, {from:complete} AND next_retry_time IS NULL AND deleted = 0, version
FROM biz_outbox_event WHERE id IN ({list}) FOR NO KEY UPDATE SKIP LOCKED

-- name: complete_rows
UPDATE biz_outbox_event SET publish_status = {to:complete}, last_publish_time = ?, published_time = ?,
    version = version % 2147483647 + 1, fail_reason = NULL, {lease_ended}
WHERE id IN ({list}) AND {from:complete}

-- name: offered_keys
SELECT id, event_no, create_time, aggregate_id, event_type FROM biz_outbox_event WHERE id IN ({list})

-- name: note_gone_at
INSERT INTO waybill_note VALUES ('gone', lpad(GREATEST(?, 0)::text, 20, '0') || '.' || lpad(?::text, 20, '0'))
ON CONFLICT (name) DO UPDATE SET value = GREATEST(waybill_note.value COLLATE "C", excluded.value)

-- name: lock_note
SELECT value FROM waybill_note WHERE name = ? FOR SHARE
