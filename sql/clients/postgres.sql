-- The statements of the client packages for PostgreSQL. sqlite.sql describes their parameters.

-- name: clock
SELECT CAST(CAST(extract(epoch FROM clock_timestamp()) * 1000000 AS bigint) AS text) AS now, CAST(NULL AS text) AS zone

-- name: insert
-- A duplicate must not be an error, which would abort the caller's transaction.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
SELECT ?, ?, ?, ?, CAST(? AS integer), ?, ?, ?, ?, CAST(? AS json), CAST(? AS json), ?, ?, CAST(? AS integer),
    timestamptz 'epoch' + CAST(? AS bigint) * interval '1 microsecond'
WHERE NOT EXISTS (SELECT FROM biz_outbox_event_archive WHERE event_no = ?)
ON CONFLICT DO NOTHING

-- name: find
SELECT {content} FROM biz_outbox_event WHERE event_no = ?
UNION ALL SELECT {content} FROM biz_outbox_event_archive WHERE event_no = ?

-- name: events
SELECT {content}, trace_id, remark, CAST(max_retry_count AS text) AS max_retry_count,
    CAST(CAST(extract(epoch FROM next_retry_time) * 1000000 AS bigint) AS text) AS due
FROM biz_outbox_event ORDER BY id

-- name: consume
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, now()) ON CONFLICT DO NOTHING

-- name: content
event_no, aggregate_type, aggregate_id, event_type, CAST(event_version AS text) AS event_version, event_source,
    publish_channel, topic, routing_key, CAST(event_payload AS text) AS event_payload,
    CAST(event_headers AS text) AS event_headers
