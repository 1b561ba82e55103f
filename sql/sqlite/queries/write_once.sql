-- Write-once delivery: reading new events without a claim, and writing their rows afterwards.

-- name: new_events
-- Rows of three kinds: the id of a new event; a blocker with its aggregate; and the first due times.
-- ?1 now; ?2, ?3 the ids to skip; ?4 for {ours}; ?5 limit; ?6 whether dead events block; ?7 limit of each kind of
-- blockers. Beyond the horizon (see kHoldHorizon), only the first 1,000 pending events are looked at.
SELECT * FROM (SELECT id, NULL, NULL, NULL FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL AND id NOT BETWEEN ?2 AND ?3 {ours}
               ORDER BY id LIMIT ?5)
UNION ALL
SELECT * FROM (SELECT id, aggregate_type, aggregate_id, CASE WHEN {scheduled} THEN next_retry_time END
               FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time <= {horizon} LIMIT ?7)
UNION ALL
SELECT id, aggregate_type, aggregate_id, NULL
FROM (SELECT id, aggregate_type, aggregate_id, {scheduled} AS is_scheduled
      FROM biz_outbox_event INDEXED BY idx_outbox_new
      WHERE publish_status = 0 AND deleted = 0 AND next_retry_time > {horizon}
      ORDER BY next_retry_time LIMIT min(?7, 1000))
WHERE NOT is_scheduled
UNION ALL
SELECT * FROM (SELECT id, aggregate_type, aggregate_id, NULL FROM biz_outbox_event INDEXED BY idx_outbox_lease
               WHERE publish_status = 1 AND deleted = 0 LIMIT ?7)
UNION ALL
SELECT * FROM (SELECT id, aggregate_type, aggregate_id, NULL FROM biz_outbox_event INDEXED BY idx_outbox_failed
               WHERE publish_status = 3 AND deleted = 0 AND next_retry_time >= -9223372036854775807
                 AND (?6 OR retry_count < max_retry_count) LIMIT ?7)
UNION ALL
SELECT * FROM (SELECT id, aggregate_type, aggregate_id, NULL FROM biz_outbox_event INDEXED BY idx_outbox_failed
               WHERE publish_status = 3 AND deleted = 0 AND next_retry_time IS NULL AND ?6 LIMIT ?7)
UNION ALL
SELECT * FROM (SELECT NULL, NULL, NULL, next_retry_time FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time >= -9223372036854775807
               ORDER BY next_retry_time LIMIT 1)
UNION ALL
SELECT * FROM (SELECT NULL, NULL, NULL, next_retry_time FROM biz_outbox_event INDEXED BY idx_outbox_failed
               WHERE publish_status = 3 AND deleted = 0 AND next_retry_time >= -9223372036854775807
                 AND retry_count < max_retry_count ORDER BY next_retry_time LIMIT 1)

-- name: in_partitions
-- A part of new_events. ?4 one bit for each partition.
AND (?4 >> waybill_partition(aggregate_id)) & 1 = 1

-- name: read_unclaimed
-- ?1 ids as JSON.
SELECT {columns} FROM biz_outbox_event WHERE id IN (SELECT value FROM json_each(?1)) ORDER BY id

-- name: lock_unclaimed
-- ?1 ids as JSON: whether they are still new. The transaction holds the one lock that there is.
SELECT id, event_no, publish_status, {from:complete} AND next_retry_time IS NULL AND deleted = 0, version
FROM biz_outbox_event WHERE id IN (SELECT value FROM json_each(?1))

-- name: present_rows
-- ?1 ids as JSON: those that exist.
SELECT id FROM biz_outbox_event WHERE id IN (SELECT value FROM json_each(?1))

-- name: complete_rows
-- ?1 when they were sent, ?2 when they were delivered, ?3 now, ?4 ids as JSON of rows that are still new.
UPDATE biz_outbox_event NOT INDEXED
SET publish_status = {to:complete}, last_publish_time = ?1, published_time = ?2, update_time = ?3,
    version = version + 1, fail_reason = NULL, locked_by = NULL, lock_until = NULL
WHERE id IN (SELECT value FROM json_each(?4)) AND {from:complete}

-- name: offered_keys
-- ?1 ids as JSON: what subscriptions know an event by.
SELECT id, event_no, create_time, aggregate_id, event_type
FROM biz_outbox_event WHERE id IN (SELECT value FROM json_each(?1))

-- name: note_gone_at
-- ?1 microseconds, ?2 id: as note_gone, for a position that no row has.
INSERT INTO waybill_note (name, value) VALUES ('gone', printf('%020d.%020d', ?1, ?2))
ON CONFLICT (name) DO UPDATE SET value = max(value, excluded.value)

-- name: lock_note
-- ?1 name.
SELECT value FROM waybill_note WHERE name = ?1
