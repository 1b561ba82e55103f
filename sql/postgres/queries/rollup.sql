-- Daily counts. sql/mysql/queries describes the parameters.

-- name: changed_days
SELECT /* report */ DISTINCT day FROM (
    SELECT {day} AS day, event_type, publish_status, COUNT(*) AS n FROM biz_outbox_event WHERE {is_unsettled}
    GROUP BY 1, 2, 3
    UNION ALL
    SELECT {stat_day}, event_type, publish_status, -event_count FROM biz_event_stat
    WHERE publish_status IN (0, 1, 3)) AS both_sides
GROUP BY day, event_type, publish_status HAVING SUM(n) <> 0

-- name: unfinished_ids
SELECT /* report */ id, publish_status FROM biz_outbox_event WHERE {is_unsettled}

-- name: counted_totals
SELECT {stat_day}, SUM(event_count - purged_count)::bigint FROM biz_event_stat GROUP BY stat_date

-- name: first_created
SELECT (SELECT create_time FROM {table} WHERE create_time >= ? ORDER BY create_time LIMIT 1)

-- name: rows_created
SELECT COUNT(*) FROM {table} WHERE create_time BETWEEN ? AND ?

-- name: count_day
SELECT /* report */ event_type, publish_status, COUNT(*) FROM biz_outbox_event
WHERE create_time BETWEEN ? AND ? AND deleted = 0 GROUP BY 1, 2
UNION ALL
SELECT event_type, publish_status, COUNT(*) FROM biz_outbox_event_archive
WHERE create_time BETWEEN ? AND ? AND deleted = 0 GROUP BY 1, 2

-- name: new_days
SELECT {day}, MAX(id), COUNT(*) FROM (SELECT id, create_time FROM {table} WHERE id > ? ORDER BY id LIMIT ?) AS part
GROUP BY 1

-- name: queue_day
INSERT INTO waybill_stat_day VALUES ({date}) ON CONFLICT DO NOTHING

-- name: daily_stats
SELECT {stat_day}, event_type, publish_status, event_count FROM biz_event_stat WHERE {conditions}
ORDER BY stat_date, event_type, publish_status

-- name: drop_stat
DELETE FROM biz_event_stat WHERE stat_date = {date} AND event_type = ? AND publish_status = ?

-- name: set_stat
INSERT INTO biz_event_stat VALUES ({date}, ?, ?, ?, 0, $now) ON CONFLICT (stat_date, event_type, publish_status)
DO UPDATE SET event_count = excluded.event_count, update_time = excluded.update_time

-- name: note_gone
INSERT INTO waybill_note
SELECT 'gone', lpad((extract(epoch FROM last_publish_time) * 1000000)::bigint::text, 20, '0') || '.'
               || lpad(id::text, 20, '0')
FROM biz_outbox_event WHERE id IN ({list}) AND publish_status = 2 AND deleted + 0 = 0
  AND last_publish_time >= 'epoch' AND isfinite(last_publish_time)
ORDER BY last_publish_time DESC, id DESC LIMIT 1
ON CONFLICT (name) DO UPDATE SET value = GREATEST(waybill_note.value COLLATE "C", excluded.value)
