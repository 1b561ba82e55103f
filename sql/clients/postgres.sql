-- The statements of the client packages for PostgreSQL. sqlite.sql describes their parameters.

-- name: clock
SELECT CAST(CAST(extract(epoch FROM clock_timestamp()) * 1000000 AS bigint) AS text) AS now, CAST(NULL AS text) AS zone

-- name: lock
-- A JSON array of the aggregates' names.
INSERT INTO waybill_lock (name)
SELECT hashtextextended(name, 0) FROM json_array_elements_text(CAST(CAST(? AS text) AS json)) AS name {or_lock_row}

-- name: lock_and_insert
-- The aggregate's name, and the parameters of insert. The row gets its id after the conditions are evaluated, and so
-- after the wait.
WITH locked AS (INSERT INTO waybill_lock (name) VALUES (hashtextextended(?, 0)) {or_lock_row} RETURNING name)
{insert_unless_archived} AND (SELECT count(*) FROM locked) >= 0 ON CONFLICT DO NOTHING

-- name: insert
-- A duplicate must not be an error, which would abort the caller's transaction.
{insert_unless_archived} ON CONFLICT DO NOTHING

-- name: insert_unless_archived
-- Every parameter is cast to text first: a driver that sees the type json may serialise the value again, and one that
-- sees a number may refuse text.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
SELECT ?, ?, ?, ?, CAST(CAST(? AS text) AS integer), ?, ?, ?, ?, CAST(CAST(? AS text) AS json),
    CAST(CAST(? AS text) AS json), ?, ?, CAST(CAST(? AS text) AS integer),
    timestamptz 'epoch' + CAST(CAST(? AS text) AS bigint) * interval '1 microsecond'
WHERE NOT EXISTS (SELECT FROM biz_outbox_event_archive WHERE event_no = ?)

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

-- name: cancel
UPDATE biz_outbox_event
SET publish_status = 4, fail_reason = 'cancelled by the application', update_time = statement_timestamp()
WHERE id = {waiting_id}

-- name: reschedule
UPDATE biz_outbox_event SET update_time = statement_timestamp(),
    next_retry_time = timestamptz 'epoch' + CAST(CAST(? AS text) AS bigint) * interval '1 microsecond'
WHERE id = {waiting_id}

-- name: why_unchanged
-- An event that still waits was committed after the UPDATE, which therefore did not know it.
SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled'
    WHEN {untried} AND next_retry_time > clock_timestamp() THEN 'unknown' ELSE 'too_late' END AS state
FROM biz_outbox_event WHERE event_no = ?
UNION ALL SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' ELSE 'too_late' END AS state
FROM biz_outbox_event_archive WHERE event_no = ?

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

-- name: waiting_id
-- A subscription takes a due event under a short lock on its row, and leaves no trace there. So the clock must be read
-- after any wait for that lock. The LIMIT keeps the planner from moving the comparison into the inner query.
-- Druid's SQL parser does not know FOR NO KEY UPDATE.
(SELECT id FROM (SELECT id, next_retry_time FROM biz_outbox_event WHERE event_no = ? AND {untried}
    LIMIT 1 FOR UPDATE) AS held WHERE next_retry_time > clock_timestamp())

-- name: untried
publish_status = 0 AND retry_count = 0 AND last_publish_time IS NULL AND deleted = 0

-- name: cancelled_in_time
publish_status = 4 AND retry_count = 0 AND last_publish_time IS NULL AND next_retry_time > update_time

-- name: or_lock_row
-- DO UPDATE locks a row that exists even where its condition is false, and then writes no new version of it.
ON CONFLICT (name) DO UPDATE SET name = excluded.name WHERE false
