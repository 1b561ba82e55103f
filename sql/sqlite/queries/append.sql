-- Appends: new events, their duplicates, and room for them.

-- name: append
-- DO NOTHING only on the event number: other broken rules still raise an error. No column is left to its default,
-- which a tool may drop.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, 0, 0, 0, 0)
ON CONFLICT (event_no) DO NOTHING

-- name: append_with_id
INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, 0, 0, 0, 0)
ON CONFLICT (event_no) DO NOTHING

-- name: append_rows
-- Without OR FAIL, SQLite copies each page that it changes to a statement journal, which may become a temporary file.
-- The clause would also override those in the statements of a trigger, so this is for a table without triggers.
INSERT OR FAIL INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows}
ON CONFLICT (event_no) DO NOTHING

-- name: has_trigger
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE)

-- name: highest_event_id
SELECT max(id) FROM biz_outbox_event

-- name: has_number
SELECT EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no = ?1)
    OR EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no = ?1)

-- name: find_numbers
-- ?1 event numbers as JSON.
SELECT {columns} FROM (SELECT value AS wanted FROM json_each(?1))
CROSS JOIN biz_outbox_event ON event_no = wanted

-- name: find_archived_numbers
-- ?1 event numbers as JSON.
SELECT {columns} FROM (SELECT value AS wanted FROM json_each(?1))
CROSS JOIN biz_outbox_event_archive ON event_no = wanted

-- name: lock_for_writing
-- It changes nothing, but makes a deferred transaction the writer.
UPDATE biz_outbox_event SET version = version WHERE 0

-- name: archive_in_use
SELECT EXISTS (SELECT 1 FROM biz_outbox_event_archive)

-- name: archived_numbers
-- ?1 event numbers as JSON: those that the archive has as the table does, be it as text or as bytes.
SELECT live.event_no FROM json_each(?1) CROSS JOIN biz_outbox_event_archive AS old CROSS JOIN biz_outbox_event AS live
WHERE old.event_no IN (value, CAST(value AS BLOB)) AND live.event_no = old.event_no

-- name: last_event_id
-- The highest id an event has ever had; the bound name keeps it about the outbox, whatever table is delivered from.
SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = ?1

-- name: drop_candidates
-- ?1 limit. The oldest events that are not in progress. New ones are in id order already.
SELECT id FROM (
    SELECT * FROM (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
                   WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL{unowed} ORDER BY id LIMIT ?1)
    UNION ALL
    SELECT * FROM (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
                   WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NOT NULL{unowed}
                   ORDER BY id LIMIT ?1)
    UNION ALL
    SELECT * FROM (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_failed
                   WHERE publish_status = 3 AND deleted = 0{unowed} ORDER BY id LIMIT ?1))
ORDER BY id LIMIT ?1

-- name: drop_stage
-- An expression: 2 for a finished event, 1 for one that waits or is dead, and 0 for one that a full buffer must leave.
CASE WHEN publish_status IN (2, 4) THEN 2 WHEN publish_status IN (0, 3) AND deleted = 0 THEN 1 ELSE 0 END

-- name: drop_order_index
-- Made by the first append with a drop_order. {rank} is the place of an event's class in that order.
CREATE INDEX idx_outbox_drop ON biz_outbox_event ({stage}, {rank})

-- name: drop_order_in_use
SELECT sql FROM sqlite_schema WHERE name = 'idx_outbox_drop' AND tbl_name = 'biz_outbox_event'

-- name: forget_drop_order
DROP INDEX idx_outbox_drop

-- name: in_drop_order
-- ?1 stage, ?2 limit.
SELECT id, {rank} FROM biz_outbox_event INDEXED BY idx_outbox_drop WHERE {stage} = ?1{unowed} ORDER BY 2, id LIMIT ?2

-- name: drop_rank
-- ?1 channel, ?2 topic, ?3 type of an event that is not stored yet.
SELECT {rank} FROM (SELECT ?1 AS publish_channel, ?2 AS topic, ?3 AS event_type)

-- name: counters_with_prefix
-- ?1 prefix, without wildcards. The rest of each name, and the value.
SELECT substr(name, length(?1) + 1), value FROM waybill_counter WHERE name GLOB ?1 || '*' ORDER BY name

-- name: count_leased
SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease WHERE publish_status = 1 AND deleted = 0

-- name: count_unsettled
SELECT
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_new WHERE publish_status = 0 AND deleted = 0) +
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease WHERE publish_status = 1 AND deleted = 0) +
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0)

-- name: has_other_tables
-- ?1 Waybill's tables as JSON.
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE rootpage > 0 AND name NOT GLOB 'sqlite_*'
               AND tbl_name NOT IN (SELECT value FROM json_each(?1)))

-- name: pages_of_other_tables
-- ?1 Waybill's tables as JSON, ?2 the most pages to count. Those of indexes count too.
SELECT count(*) FROM (
    SELECT 1 FROM sqlite_schema s CROSS JOIN dbstat d ON d.name = s.name
    WHERE s.rootpage > 0 AND tbl_name NOT IN (SELECT value FROM json_each(?1)) LIMIT ?2)

-- name: bytes_of_tables
-- ?1 tables as JSON. Their indexes count too.
SELECT sum(pgsize) FROM sqlite_schema s CROSS JOIN dbstat d ON d.name = s.name AND d.aggregate = 1
WHERE s.rootpage > 0 AND tbl_name IN (SELECT value FROM json_each(?1))

-- name: room_to_deliver
-- An estimate of the bytes that delivering the pending events takes, were they all like the newest: rows grow by their
-- times and reasons; the order index is written twice, to the WAL and to the file; a changed payload is copied.
SELECT coalesce(max(3 * length(event_payload) + (128 + 2 * length(aggregate_type || aggregate_id)) * coalesce(1 + id -
    (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
     WHERE publish_status = 0 AND deleted = 0 LIMIT 1), 0)), 0)
FROM biz_outbox_event WHERE id = (SELECT max(id) FROM biz_outbox_event)
