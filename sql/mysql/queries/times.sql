-- Time zones, and times that are numbers.

-- name: zone_offset
-- ? a zone, or '' for the server's own: its offset in seconds. NULL: the server does not know it.
SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(),
    CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', COALESCE(NULLIF(?, ''), CONVERT(@@global.time_zone USING utf8mb4))))

-- name: server_zone
-- The name of the server's zone, and whether its offset changes in the course of a year.
SELECT @@global.time_zone,
    COUNT(DISTINCT TIMESTAMPDIFF(SECOND, moment, CONVERT_TZ(moment, '+00:00', @@global.time_zone))) > 1
FROM (SELECT UTC_TIMESTAMP() + INTERVAL months MONTH AS moment
      FROM (SELECT 0 AS months UNION SELECT 3 UNION SELECT 6 UNION SELECT 9) AS steps) AS seasons

-- name: has_claim_by_waybill
-- A row if one of the first events that were taken has a claim's time with a fraction of a second, unlike NOW().
SELECT 1 FROM (SELECT last_publish_time FROM biz_outbox_event WHERE publish_status IN (1, 2, 3) LIMIT 100) AS few
WHERE MICROSECOND(last_publish_time) <> 0 LIMIT 1

-- name: time_sample
-- A number that tells the unit of a column. A few rows are enough, and a column of NULLs costs no scan.
SELECT MAX(sample) FROM (SELECT {column} AS sample FROM {source} LIMIT 100) AS few

-- name: own_times
-- The times of waybill's tables of events, as far as this user sees them. Each comes before those by which
-- mysql_times.cpp judges it.
SELECT table_name, column_name, LOWER(COALESCE(column_default, '')) FROM information_schema.columns
WHERE table_schema = DATABASE() AND data_type = 'datetime'
  AND table_name IN ('biz_outbox_event', 'biz_outbox_event_archive', 'biz_message_event', 'biz_message_event_archive')
ORDER BY table_name, column_name IN ('last_publish_time', 'last_handle_time'), column_name = 'create_time'

-- name: default_offset
-- By how many seconds a column's {default} is ahead of UTC.
SELECT TIMESTAMPDIFF(SECOND, UTC_TIMESTAMP(6), {default})

-- name: set_time_default
ALTER TABLE {table} ALTER COLUMN {column} SET DEFAULT {default}

-- name: move_times
-- IGNORE: to reckon with a date that no calendar has gives a warning, which must not end the statement.
UPDATE IGNORE {table} SET {assignments}

-- name: unsign_marks
-- ? event table. A mark without its fingerprint, which covers create_time, stands for whatever event has its id.
UPDATE waybill_subscription_mark
SET takers = CONCAT(IF(LEFT(takers, 1) = '~', '~', ''), REGEXP_REPLACE(takers, '^~*[A-Za-z]*', ''))
WHERE event_table = ?
