-- The statements of the client packages for MySQL and MariaDB. sqlite.sql describes their parameters.

-- name: clock
SELECT CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6)) AS CHAR) AS now,
    (SELECT value FROM waybill_note WHERE name = 'time zone') AS zone

-- name: lock
-- Locks aggregates until the transaction ends. {names} stands for a value_name for each. Unlike INSERT IGNORE, this
-- takes an exclusive lock on a row that exists.
{past_snapshot} INSERT INTO waybill_lock (name) VALUES {names} ON DUPLICATE KEY UPDATE name = name

-- name: value_name
(UNHEX(LEFT(SHA2(?, 256), 32)))

-- name: look
-- Answers 'taken' if an event has one of the numbers, else 'free', or the name of a character set that would damage
-- text. It locks nothing. An INSERT that fails on a number, or that searches the archive, would lock gaps until the
-- caller commits, and so stop other writers.
-- Under SERIALIZABLE this read would itself lock the gap which the next writer inserts into, so it spares the outbox
-- there. It can't see a level that SET TRANSACTION gave to one transaction, and MariaDB 10 lacks the variable.
SELECT CAST(COALESCE(NULLIF(@@character_set_client, 'utf8mb4'), NULLIF(@@character_set_connection, 'utf8mb4'),
    IF(EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no IN ({numbers})
            /*!80000 AND @@transaction_isolation <> 'SERIALIZABLE' */
            /*M!110100 AND @@transaction_isolation <> 'SERIALIZABLE' */)
        OR EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no IN ({numbers})), 'taken', 'free'))
    AS CHAR) AS state

-- name: insert
-- Without the last parameter. The due time is a local one if the tables have a time zone.
{past_snapshot} INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_version,
    event_source, publish_channel, topic, routing_key, event_payload, event_headers, trace_id, remark, max_retry_count,
    next_retry_time)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?,
    TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL CAST(? AS SIGNED) MICROSECOND)

-- name: insert_list
-- All rows are written or none.
{past_snapshot} INSERT INTO biz_outbox_event ({columns}) VALUES {rows}

-- name: value_next_retry_time
TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL CAST(? AS SIGNED) MICROSECOND

-- name: find
-- The LIMIT is more than any statement has numbers, and replaces the sql_select_limit of the caller's session.
SELECT {content}, {standing} FROM biz_outbox_event WHERE event_no IN ({numbers})
UNION ALL SELECT {content}, {standing} FROM biz_outbox_event_archive WHERE event_no IN ({numbers}) LIMIT 65536

-- name: find_latest
-- A locking read sees a row that is newer than the caller's snapshot.
{past_snapshot} SELECT {content}, {standing} FROM biz_outbox_event WHERE event_no IN ({numbers}) LOCK IN SHARE MODE

-- name: why_unchanged
-- Here it runs first, and also answers the id of an event that is in the outbox. The next three lock that id, since a
-- lock by a number that is missing would cover the gap in which other transactions insert theirs.
SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' ELSE 'too_late' END AS state, CAST(id AS CHAR) AS event_id
FROM biz_outbox_event WHERE event_no = ?
UNION ALL SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' ELSE 'too_late' END AS state, NULL AS event_id
FROM biz_outbox_event_archive WHERE event_no = ?

-- name: cancel
-- The offset of the tables' zone in microseconds, the id, the event number, and the offset again.
-- The IF hides the guards from the optimiser, which might search another index, and so lock all pending events.
{past_snapshot} UPDATE biz_outbox_event
SET publish_status = 4, fail_reason = 'cancelled by the application', update_time = {now}
WHERE id = CAST(? AS UNSIGNED) AND IF(event_no = ? AND {untried} AND next_retry_time > {now_after_lock}, 1, 0) = 1

-- name: reschedule
-- As cancel, with the new due time after the first offset.
{past_snapshot} UPDATE biz_outbox_event SET update_time = {now},
    next_retry_time = TIMESTAMP '1970-01-01 00:00:00.000000' + INTERVAL CAST(? AS SIGNED) MICROSECOND
WHERE id = CAST(? AS UNSIGNED) AND IF(event_no = ? AND {untried} AND next_retry_time > {now_after_lock}, 1, 0) = 1

-- name: why_unchanged_latest
-- The offset, the new due time or NULL, and the id. A locking read sees past the caller's snapshot. An event that still
-- waits has these times already, in columns of whole seconds: some drivers count only the rows whose values change.
{past_snapshot} SELECT CASE WHEN {cancelled_in_time} THEN 'cancelled' WHEN {untried} AND next_retry_time > {now}
    AND ABS(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next_retry_time) - CAST(? AS SIGNED)) < 1000000
    THEN 'done' ELSE 'too_late' END AS state
FROM biz_outbox_event WHERE id = CAST(? AS UNSIGNED) LOCK IN SHARE MODE

-- name: rounds
-- Answers a row if the payload's column has MySQL's JSON type, which rounds long numbers.
SELECT 'json' AS kind FROM information_schema.columns WHERE table_schema = DATABASE()
    AND table_name = 'biz_outbox_event' AND column_name = 'event_payload' AND data_type = 'json'

-- name: events
SELECT {content}, trace_id, remark, CAST(max_retry_count AS CHAR) AS max_retry_count,
    CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next_retry_time) AS CHAR) AS due, CAST(id AS CHAR) AS event_id
FROM biz_outbox_event ORDER BY id

-- name: consume
-- IGNORE would cut a value that is too long, but the packages refuse those.
{past_snapshot} INSERT IGNORE INTO biz_event_inbox (consumer, event_no, consume_time) VALUES (?, ?, UTC_TIMESTAMP(6))

-- name: origins
SELECT event_no FROM biz_event_inbox WHERE consumer = ? AND event_no BETWEEN ? AND ? LIMIT 2

-- name: standing
CAST(publish_status AS CHAR) AS status, CAST(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', next_retry_time) AS CHAR) AS due,
    CAST(CASE WHEN publish_status = 0 AND version = 0 AND next_retry_time > update_time THEN NULL
        ELSE TIMESTAMPDIFF(MICROSECOND, '1970-01-01', update_time) END AS CHAR) AS passed

-- name: content
event_no, aggregate_type, aggregate_id, event_type, CAST(event_version AS CHAR) AS event_version, event_source,
    publish_channel, topic, routing_key, CAST(event_payload AS CHAR) AS event_payload,
    CAST(event_headers AS CHAR) AS event_headers

-- name: past_snapshot
-- With snapshot isolation, MariaDB rolls back a transaction that locks a row which is newer than its snapshot. This
-- exempts one statement of ours, and leaves the application's own rows protected.
/*M!101108 SET STATEMENT innodb_snapshot_isolation=OFF FOR */

-- name: untried
publish_status = 0 AND retry_count = 0 AND last_publish_time IS NULL AND deleted = 0

-- name: cancelled_in_time
publish_status = 4 AND retry_count = 0 AND last_publish_time IS NULL AND next_retry_time > update_time

-- name: now
UTC_TIMESTAMP(6) + INTERVAL CAST(? AS SIGNED) MICROSECOND

-- name: now_after_lock
-- A subscription takes a due event under a short lock on its row, and leaves no trace there. So the time must be read
-- after any wait for that lock, and only SYSDATE() moves during a statement. It is in the session's zone.
UTC_TIMESTAMP(6) + INTERVAL (TIMESTAMPDIFF(MICROSECOND, NOW(6), SYSDATE(6)) + CAST(? AS SIGNED)) MICROSECOND
