-- Appends and the inbox. sql/mysql/queries describes the parameters.

-- name: append
-- A duplicate must not be an error, which would abort the caller's transaction.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows} ON CONFLICT DO NOTHING RETURNING event_no, id

-- name: append_with_id
INSERT INTO biz_outbox_event (id, event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time, create_time, update_time, publish_status, retry_count, version, deleted)
VALUES {rows} ON CONFLICT DO NOTHING RETURNING event_no, id

-- name: find_numbers
SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list})

-- name: find_numbers_now
-- ON CONFLICT fails for a row that the caller's snapshot does not show, so there is no need to look beyond it.
SELECT {columns} FROM biz_outbox_event WHERE event_no IN ({list})

-- name: find_archived_numbers
SELECT {columns} FROM biz_outbox_event_archive WHERE event_no IN ({list})

-- name: archive_in_use
SELECT (SELECT id FROM biz_outbox_event_archive ORDER BY id DESC LIMIT 1) IS NOT NULL

-- name: archived_numbers
SELECT event_no FROM biz_outbox_event_archive WHERE event_no IN ({list})

-- name: reads_committed
SELECT current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')

-- name: lock_event
SELECT {columns} FROM biz_outbox_event WHERE id = ? FOR NO KEY UPDATE

-- name: inbox_add
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, $now) ON CONFLICT DO NOTHING

-- name: inbox_count
SELECT COUNT(*) FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ?

-- name: inbox_forget
DELETE FROM biz_event_inbox
WHERE ctid = ANY (ARRAY(SELECT ctid FROM biz_event_inbox WHERE consume_time < ? ORDER BY consume_time LIMIT ?))
