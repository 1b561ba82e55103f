-- Daily counts.

-- name: unfinished_ids
SELECT id, publish_status FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0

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
