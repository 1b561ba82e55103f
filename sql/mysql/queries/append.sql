-- Appends: new events, their duplicates, and room for them.

-- name: append
-- The server gives the ids, rising in the order of the rows. No column is left to its default, which a tool may drop.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows}

-- name: append_with_id
INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows}

-- name: lock_aggregates
-- Unlike a plain INSERT, this takes an exclusive lock on a row that exists, and none on a gap.
INSERT INTO waybill_lock (name) VALUES {rows} ON DUPLICATE KEY UPDATE name = name

-- name: forget_locks
-- ? limit. It waits for no writer.
DELETE l FROM (SELECT name FROM waybill_lock LIMIT ? FOR UPDATE SKIP LOCKED) AS unused
STRAIGHT_JOIN waybill_lock AS l FORCE INDEX (PRIMARY) ON l.name = unused.name

-- name: lock_event
SELECT {columns} FROM biz_outbox_event WHERE id = ? FOR UPDATE

-- name: insert_facts
-- No session can change it.
SELECT @@max_allowed_packet

-- name: inserted_ids
-- ? the first id of an INSERT, ? how many rows it had. And in the same round trip whether anything is archived.
SELECT event_no, id, EXISTS (SELECT 1 FROM biz_outbox_event_archive) FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id >= ? ORDER BY id LIMIT ?

-- name: find_many
-- A row if more than ? events match the conditions, which {index} answers alone.
SELECT id FROM biz_outbox_event FORCE INDEX ({index}) WHERE {conditions} LIMIT 1 OFFSET ?

-- name: find_numbers
-- LIMIT, here and below: more than any list has, instead of the sql_select_limit of a caller's session.
SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list}) LIMIT 65536

-- name: find_numbers_now
-- As find_numbers, whatever the caller's snapshot of an earlier moment shows.
SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list}) LIMIT 65536
/*!80017 FOR SHARE *//*M! LOCK IN SHARE MODE */

-- name: find_archived_numbers
SELECT {columns} FROM biz_outbox_event_archive WHERE event_no IN ({list}) LIMIT 65536

-- name: archive_in_use
SELECT EXISTS (SELECT 1 FROM biz_outbox_event_archive)

-- name: archived_numbers
-- numbers…: those that the archive has, out of its index alone.
SELECT event_no FROM biz_outbox_event_archive WHERE event_no IN ({list})
