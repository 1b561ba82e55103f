-- Appends: new events, their duplicates, and room for them.

-- name: append
-- The server gives the ids, rising in the order of the rows. No column is left to its default, which a tool may drop.
{past_snapshot}INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version,
    event_source, publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows}

-- name: append_with_id
{past_snapshot}INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_version,
    event_source, publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows}

-- name: lock_event
{past_snapshot}SELECT {columns} FROM biz_outbox_event WHERE id = ? FOR UPDATE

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

-- name: look_at_numbers
-- numbers…: whether the outbox has one of them, and whether anything is archived. `look` in sql/clients/mysql.sql
-- explains the comments.
SELECT EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no IN ({list})
        /*!80000 AND @@transaction_isolation <> 'SERIALIZABLE' */
        /*M!110100 AND @@transaction_isolation <> 'SERIALIZABLE' */),
    EXISTS (SELECT 1 FROM biz_outbox_event_archive)

-- name: find_numbers
-- LIMIT, here and below: more than any list has, instead of the sql_select_limit of a caller's session.
SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list}) LIMIT 65536

-- name: find_numbers_now
-- As find_numbers, whatever the caller's snapshot of an earlier moment shows.
{past_snapshot}SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list}) LIMIT 65536
/*!80017 FOR SHARE *//*M! LOCK IN SHARE MODE */

-- name: find_archived_numbers
SELECT {columns} FROM biz_outbox_event_archive WHERE event_no IN ({list}) LIMIT 65536

-- name: archive_in_use
SELECT EXISTS (SELECT 1 FROM biz_outbox_event_archive)

-- name: archived_numbers
-- numbers…: those that the archive has, out of its index alone.
SELECT event_no FROM biz_outbox_event_archive WHERE event_no IN ({list})
