-- Daily counts.

-- name: changed_days
-- Days whose unfinished events are not as biz_event_stat has them, from the small indexes.
SELECT DISTINCT day FROM (
    SELECT {day} AS day, event_type, publish_status, count(*) AS n FROM biz_outbox_event INDEXED BY idx_outbox_new
    WHERE publish_status = 0 AND deleted = 0 GROUP BY 1, 2, 3
    UNION ALL
    SELECT {day}, event_type, publish_status, count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease
    WHERE publish_status = 1 AND deleted = 0 GROUP BY 1, 2, 3
    UNION ALL
    SELECT {day}, event_type, publish_status, count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed
    WHERE publish_status = 3 AND deleted = 0 GROUP BY 1, 2, 3
    UNION ALL
    SELECT {stat_day}, event_type, publish_status, -event_count FROM biz_event_stat INDEXED BY idx_stat_status
    WHERE publish_status IN (0, 1, 3))
GROUP BY day, event_type, publish_status HAVING sum(n) <> 0

-- name: count_day
-- ?1 first, ?2 last moment: the day's events, archived or not. By the index, or among the ids ?3 to ?4.
SELECT event_type, publish_status, count(*) FROM biz_outbox_event {index}
WHERE {ids} AND create_time BETWEEN ?1 AND ?2 AND deleted = 0 GROUP BY 1, 2
UNION ALL
SELECT event_type, publish_status, count(*) FROM biz_outbox_event_archive INDEXED BY idx_archive_create_time
WHERE create_time BETWEEN ?1 AND ?2 AND deleted = 0 GROUP BY 1, 2

-- name: unfinished_ids
SELECT id, 0 FROM biz_outbox_event INDEXED BY idx_outbox_new WHERE publish_status = 0 AND deleted = 0
UNION ALL
SELECT id, 1 FROM biz_outbox_event INDEXED BY idx_outbox_lease WHERE publish_status = 1 AND deleted = 0
UNION ALL
SELECT id, 3 FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0

-- name: counted_totals
-- By day, the events that were counted and are not purged.
SELECT {stat_day}, sum(event_count - purged_count) FROM biz_event_stat GROUP BY stat_date

-- name: rows_up_to
-- ?1 id: the events up to it, archived or not. It is reckoned by subtraction, which reads the smallest indexes only;
-- deleted rows of the archive have none, and are among them.
SELECT (SELECT count(*) FROM biz_outbox_event) - (SELECT count(*) FROM biz_outbox_event WHERE id > ?1)
     - (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_aside
        WHERE (publish_status = 4 OR deleted <> 0) AND deleted <> 0 AND +id <= ?1)
     + (SELECT count(*) FROM biz_outbox_event_archive) - (SELECT count(*) FROM biz_outbox_event_archive WHERE id > ?1)

-- name: all_days
-- As new_days for all events, and how many each day has.
SELECT {day}, max(id), min(id), count(*) FROM {table} WHERE deleted = 0 GROUP BY 1

-- name: new_days
-- ?1: days of the events with a higher id, each with its highest id and its lowest.
SELECT {day}, max(id), min(id) FROM {table} WHERE id > ?1 GROUP BY 1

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

-- name: create_time_index
-- Events of a day; made by the first `rollup` of a small file, so that a store without one need not pay for it.
CREATE INDEX IF NOT EXISTS idx_create_time ON biz_outbox_event (create_time)
