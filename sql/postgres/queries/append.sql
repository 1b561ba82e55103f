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

-- name: lock_aggregates
-- ? their names as a JSON array. It answers as reads_committed does, which saves a round trip. All sessions share one
-- table of locks, and a transaction that fills it makes the statements of others fail. So the setting lists the keys
-- that this transaction has, and it takes no more than its share. The client packages and waybill_append do the same.
SELECT current_setting('transaction_isolation') IN ('read committed', 'read uncommitted'),
       count(pg_advisory_xact_lock(k))
FROM json_array_elements_text(CAST(CAST(? AS text) AS json)) AS name, hashtextextended(name, 0) AS k
WHERE CASE WHEN strpos(current_setting('waybill.locks', true), to_hex(k)) > 0
             OR length(current_setting('waybill.locks', true))
                >= 16 * CAST(current_setting('max_locks_per_transaction') AS integer) THEN false
           ELSE set_config('waybill.locks', concat(current_setting('waybill.locks', true), to_hex(k)), true) <> '' END

-- name: lock_event
SELECT {columns} FROM biz_outbox_event WHERE id = ? FOR NO KEY UPDATE

-- name: inbox_add
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, $now) ON CONFLICT DO NOTHING

-- name: inbox_count
SELECT COUNT(*) FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ?

-- name: inbox_forget
DELETE FROM biz_event_inbox
WHERE ctid = ANY (ARRAY(SELECT ctid FROM biz_event_inbox WHERE consume_time < ? ORDER BY consume_time LIMIT ?))
