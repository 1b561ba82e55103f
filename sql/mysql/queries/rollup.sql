-- Daily counts.

-- name: changed_days
-- Days whose unfinished events are not as biz_event_stat has them, from the claim's index.
SELECT DISTINCT day FROM (
    SELECT {day} AS day, event_type, publish_status, COUNT(*) AS n
    FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
    WHERE publish_status IN (0, 1, 3) AND deleted = 0 GROUP BY 1, 2, 3
    UNION ALL
    SELECT {stat_day}, event_type, publish_status, -event_count FROM biz_event_stat FORCE INDEX (idx_stat_status)
    WHERE publish_status IN (0, 1, 3)) AS both_sides
GROUP BY day, event_type, publish_status HAVING SUM(n) <> 0

-- name: unfinished_ids
SELECT id, publish_status FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0

-- name: counted_totals
-- By day, the events that were counted and are not purged.
SELECT {stat_day}, SUM(event_count - purged_count) FROM biz_event_stat GROUP BY stat_date

-- name: first_created
-- ? from this time on.
SELECT MIN(create_time) FROM {table} WHERE create_time >= ?

-- name: rows_created
-- ? first, ? last moment. Deleted rows are among them, so that the index of create_time is all that is read.
SELECT COUNT(*) FROM {table} WHERE create_time BETWEEN ? AND ?

-- name: count_day
-- ? first, ? last moment, and the same again: the day's events, archived or not. One statement sees one moment, so that
-- an event on its way into the archive is counted once.
SELECT event_type, publish_status, COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_create_time)
WHERE create_time BETWEEN ? AND ? AND deleted = 0 GROUP BY event_type, publish_status
UNION ALL
SELECT event_type, publish_status, COUNT(*) FROM biz_outbox_event_archive FORCE INDEX (idx_archive_create_time)
WHERE create_time BETWEEN ? AND ? AND deleted = 0 GROUP BY event_type, publish_status

-- name: new_days
-- ? id, ? limit: days of the next events with a higher id, the highest, and how many.
SELECT {day}, MAX(id), COUNT(*)
FROM (SELECT id, create_time FROM {table} FORCE INDEX (PRIMARY) WHERE id > ? ORDER BY id LIMIT ?) AS part
GROUP BY 1

-- name: queue_day
-- ? day.
INSERT IGNORE INTO waybill_stat_day (stat_date) VALUES ({date})

-- name: daily_stats
-- {conditions}: from day, until day, type, as far as they are asked for.
SELECT {stat_day}, event_type, publish_status, event_count FROM biz_event_stat
WHERE {conditions}
ORDER BY stat_date, event_type, publish_status

-- name: drop_stat
-- ? day, ? type, ? status.
DELETE FROM biz_event_stat WHERE stat_date = {date} AND event_type = ? AND publish_status = ?

-- name: set_stat
-- ? day, ? type, ? status, ? count.
INSERT INTO biz_event_stat (stat_date, event_type, publish_status, event_count, update_time)
VALUES ({date}, ?, ?, ?, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE event_count = VALUES(event_count), update_time = VALUES(update_time)

-- name: note_gone
-- ids…: keeps the position of the last one that was delivered, unless a later one is known.
INSERT INTO waybill_note (name, value)
SELECT 'gone',
       CONCAT(LPAD(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', last_publish_time), 20, '0'), '.', LPAD(id, 20, '0'))
FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND publish_status = 2 AND deleted = 0 AND last_publish_time >= '1970-01-01'
ORDER BY last_publish_time DESC, id DESC LIMIT 1
ON DUPLICATE KEY UPDATE value = GREATEST(waybill_note.value, VALUES(value))
