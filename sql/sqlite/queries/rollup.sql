-- Daily counts.

-- name: unfinished_ids
SELECT id, 0 FROM biz_outbox_event INDEXED BY idx_outbox_new WHERE publish_status = 0 AND deleted = 0
UNION ALL
SELECT id, 1 FROM biz_outbox_event INDEXED BY idx_outbox_lease WHERE publish_status = 1 AND deleted = 0
UNION ALL
SELECT id, 3 FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0

-- name: queue_day
-- ?1 day.
INSERT INTO waybill_stat_day (stat_date) VALUES ({date}) ON CONFLICT (stat_date) DO NOTHING

-- name: daily_stats
-- ?1 from, ?2 until (days), ?3 event type; NULL: any.
SELECT {stat_day}, event_type, publish_status, event_count FROM biz_event_stat
WHERE stat_date >= coalesce({date}, '') AND stat_date < coalesce({until}, 'later')
  AND (?3 IS NULL OR event_type = ?3) AND event_count > 0
ORDER BY stat_date, event_type, publish_status

-- name: drop_stat
-- ?1 day, ?2 type, ?3 status.
DELETE FROM biz_event_stat WHERE stat_date = {date} AND event_type = ?2 AND publish_status = ?3

-- name: set_stat
-- ?1 day, ?2 type, ?3 status, ?4 count, ?5 now.
INSERT INTO biz_event_stat (stat_date, event_type, publish_status, event_count, update_time)
VALUES ({date}, ?2, ?3, ?4, ?5)
ON CONFLICT DO UPDATE SET event_count = excluded.event_count, update_time = excluded.update_time

-- name: note_gone
-- ?1 ids as JSON: keeps the position of the last one that was delivered, unless a later one is known.
INSERT INTO waybill_note (name, value)
SELECT 'gone', printf('%020d.%020d', last_publish_time, id)
FROM (SELECT last_publish_time, id FROM biz_outbox_event
      WHERE id IN (SELECT value FROM json_each(?1)) AND publish_status = 2 AND deleted = 0
      ORDER BY last_publish_time DESC, id DESC LIMIT 1)
WHERE true
ON CONFLICT (name) DO UPDATE SET value = max(value, excluded.value)
