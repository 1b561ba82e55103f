-- The statements of the client packages for MySQL and MariaDB. sqlite.sql describes their parameters.

-- name: clock
SELECT CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) AS CHAR) AS now,
    (SELECT value FROM waybill_note WHERE name = 'time zone') AS zone

-- name: look
-- The event number, twice. Answers 'free', 'taken', or the name of a character set that would damage text.
-- This is no part of the INSERT, where it would lock a gap of the archive until the caller commits. Writers whose
-- transactions overlap would then keep `archive` waiting.
SELECT CAST(COALESCE(NULLIF(@@character_set_client, 'utf8mb4'), NULLIF(@@character_set_connection, 'utf8mb4'),
    IF(EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no = ?)
       OR EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no = ?), 'taken', 'free')) AS CHAR) AS state

-- name: insert
-- Without the last parameter. The due time is a local one if the tables have a time zone.
INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version, event_source,
    publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?,
    TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL CAST(? AS SIGNED) MICROSECOND)

-- name: find
SELECT {content} FROM biz_outbox_event WHERE event_no = ?
UNION ALL SELECT {content} FROM biz_outbox_event_archive WHERE event_no = ?

-- name: find_latest
-- The event number. A locking read sees a row that is newer than the caller's snapshot.
SELECT {content} FROM biz_outbox_event WHERE event_no = ? LOCK IN SHARE MODE

-- name: events
SELECT {content}, trace_id, remark, CAST(max_retry_count AS CHAR) AS max_retry_count,
    CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next_retry_time) AS CHAR) AS due
FROM biz_outbox_event ORDER BY id

-- name: consume
-- IGNORE would cut a value that is too long, but the packages refuse those.
INSERT IGNORE INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, UTC_TIMESTAMP(6))

-- name: content
event_no, aggregate_type, aggregate_id, event_type, CAST(event_version AS CHAR) AS event_version, event_source,
    publish_channel, topic, routing_key, CAST(event_payload AS CHAR) AS event_payload,
    CAST(event_headers AS CHAR) AS event_headers
