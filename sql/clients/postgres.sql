-- The statements of the client packages for PostgreSQL. sqlite.sql describes their parameters.

-- name: clock
SELECT CAST(CAST(extract(epoch FROM clock_timestamp()) * 1000000 AS bigint) AS text) AS now, CAST(NULL AS text) AS zone

-- name: insert
-- A duplicate must not be an error, which would abort the caller's transaction. Every parameter is cast to text first:
-- a driver that sees the type json may serialise the value again, and one that sees a number may refuse text.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
SELECT ?, ?, ?, ?, CAST(CAST(? AS text) AS integer), ?, ?, ?, ?, CAST(CAST(? AS text) AS json),
    CAST(CAST(? AS text) AS json), ?, ?, CAST(CAST(? AS text) AS integer),
    timestamptz 'epoch' + CAST(CAST(? AS text) AS bigint) * interval '1 microsecond'
WHERE NOT EXISTS (SELECT FROM biz_outbox_event_archive WHERE event_no = ?)
ON CONFLICT DO NOTHING

-- name: insert_list
-- Returns the numbers that were written. An id that is taken is an error. OFFSET 0 keeps the planner from making
-- a join, which could reorder the rows before they get their ids. Druid's SQL parser needs a column after the alias.
INSERT INTO biz_outbox_event ({columns}) SELECT * FROM (VALUES {rows}) AS given (column1)
WHERE NOT EXISTS (SELECT FROM biz_outbox_event_archive WHERE event_no = column1 OFFSET 0)
ON CONFLICT (event_no) DO NOTHING RETURNING event_no

-- name: value_id
-- What stands for a column in {rows}, where a bare parameter will not do.
CAST(CAST(? AS text) AS bigint)

-- name: value_event_version
CAST(CAST(? AS text) AS integer)

-- name: value_event_payload
CAST(CAST(? AS text) AS json)

-- name: value_event_headers
CAST(CAST(? AS text) AS json)

-- name: value_max_retry_count
CAST(CAST(? AS text) AS integer)

-- name: value_next_retry_time
timestamptz 'epoch' + CAST(CAST(? AS text) AS bigint) * interval '1 microsecond'

-- name: find
SELECT {content}, {standing} FROM biz_outbox_event WHERE event_no IN ({numbers})
UNION ALL SELECT {content}, {standing} FROM biz_outbox_event_archive WHERE event_no IN ({numbers})

-- name: events
SELECT {content}, trace_id, remark, CAST(max_retry_count AS text) AS max_retry_count,
    CAST(CAST(extract(epoch FROM next_retry_time) * 1000000 AS bigint) AS text) AS due, CAST(id AS text) AS event_id
FROM biz_outbox_event ORDER BY id

-- name: consume
INSERT INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, now()) ON CONFLICT DO NOTHING

-- name: origins
SELECT event_no FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ? LIMIT 2

-- name: standing
-- Casting an infinite time would abort the caller's transaction.
CAST(publish_status AS text) AS status,
    CAST(CASE WHEN isfinite(next_retry_time) THEN CAST(extract(epoch FROM next_retry_time) * 1000000 AS bigint) END
        AS text) AS due,
    CAST(CASE WHEN publish_status = 0 AND version = 0 AND next_retry_time > update_time THEN NULL
        WHEN isfinite(update_time) THEN CAST(extract(epoch FROM update_time) * 1000000 AS bigint) END AS text) AS passed

-- name: content
event_no, aggregate_type, aggregate_id, event_type, CAST(event_version AS text) AS event_version, event_source,
    publish_channel, topic, routing_key, CAST(event_payload AS text) AS event_payload,
    CAST(event_headers AS text) AS event_headers
