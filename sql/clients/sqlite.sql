-- The statements of the client packages in tools/clients, whose README has the steps that run them.
-- Every parameter is bound as text or NULL, because drivers disagree about large integers and about times.
-- {numbers} stands for a parameter for each event number, {columns} for names, and {rows} for `(…), (…)`.

-- name: clock
-- The store's time in microseconds since 1970, and the time zone of its tables, which is NULL for UTC.
SELECT CAST(CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) AS TEXT) AS now, NULL AS zone

-- name: insert
-- One event without an id: the 14 columns before next_retry_time, the due time in microseconds since 1970, and the
-- event number again.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
SELECT ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?
WHERE NOT EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no = ?)
ON CONFLICT (event_no) DO NOTHING

-- name: insert_list
-- The first column is event_no. All rows are written or none: a number in the outbox breaks the unique key, and one in
-- the archive a NOT NULL. Skipping such rows would need RETURNING, for which SQLite copies every row once more.
INSERT INTO biz_outbox_event ({columns}, retry_count)
SELECT *, CASE WHEN NOT EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no = column1) THEN 0 END
FROM (VALUES {rows})

-- name: find
SELECT {content}, {standing} FROM biz_outbox_event WHERE event_no IN ({numbers})
UNION ALL SELECT {content}, {standing} FROM biz_outbox_event_archive WHERE event_no IN ({numbers})

-- name: cancel
-- The event number. The UPDATE has the writer's lock before it reads the clock, so nobody can have taken an event that
-- is not due by that clock. The clock has only milliseconds, so the present one counts as over.
UPDATE biz_outbox_event SET publish_status = 4, fail_reason = 'cancelled by the application', update_time = {now}
WHERE event_no = ? AND {untried} AND next_retry_time > {now} + 1000

-- name: reschedule
-- The new due time, and the event number.
UPDATE biz_outbox_event SET update_time = {now}, next_retry_time = ?
WHERE event_no = ? AND {untried} AND next_retry_time > {now} + 1000

-- name: why_unchanged
-- The event number, twice. Explains an UPDATE above that has changed no row: 'cancelled' if that was done before the
-- event was due, or else the call's answer.
SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' ELSE 'too_late' END AS state
FROM biz_outbox_event WHERE event_no = ?
UNION ALL SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' ELSE 'too_late' END AS state
FROM biz_outbox_event_archive WHERE event_no = ?

-- name: events
SELECT {content}, trace_id, remark, CAST(max_retry_count AS TEXT) AS max_retry_count,
    CAST(next_retry_time AS TEXT) AS due, CAST(id AS TEXT) AS event_id
FROM biz_outbox_event ORDER BY id

-- name: consume
-- The consumer and the event number.
INSERT INTO biz_event_inbox (consumer, event_no, consume_time)
VALUES (?, ?, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)) ON CONFLICT DO NOTHING

-- name: consume_pooled
-- For Java's pools, since Druid's SQL parser does not know ON CONFLICT. It is slower, but with one writer as safe.
INSERT INTO biz_event_inbox (consumer, event_no, consume_time)
SELECT *, CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER) FROM (VALUES (?, ?))
WHERE NOT EXISTS (SELECT 1 FROM biz_event_inbox WHERE consumer = column1 AND event_no = column2)

-- name: origins
-- The consumer, and the first and the last key that an origin of one number can have. Two rows are enough to know.
SELECT event_no FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ? LIMIT 2

-- name: standing
-- What a repeat needs beside the content: the status, the due time, and the time up to which a relay may have
-- replaced a due time. That is NULL while the event waits for its first one. It is filled into the statements above.
CAST(publish_status AS TEXT) AS status, CAST(next_retry_time AS TEXT) AS due,
    CAST(CASE WHEN publish_status = 0 AND version = 0 AND next_retry_time > update_time THEN NULL
        ELSE update_time END AS TEXT) AS passed

-- name: content
-- What tells a duplicate from a conflict. It is filled into the statements above.
event_no, aggregate_type, aggregate_id, event_type, CAST(event_version AS TEXT) AS event_version, event_source,
    publish_channel, topic, routing_key, CAST(event_payload AS TEXT) AS event_payload,
    CAST(event_headers AS TEXT) AS event_headers

-- name: untried
publish_status = 0 AND retry_count = 0 AND last_publish_time IS NULL AND deleted = 0

-- name: cancelled_in_time
publish_status = 4 AND retry_count = 0 AND last_publish_time IS NULL AND next_retry_time > update_time

-- name: now
CAST(round((julianday('now') - 2440587.5) * 86400000) AS INTEGER) * 1000
