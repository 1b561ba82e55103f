-- Daily counts. sql/mysql/queries describes the parameters.

-- name: unfinished_ids
SELECT /* report */ id, publish_status FROM biz_outbox_event WHERE {is_unsettled}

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
