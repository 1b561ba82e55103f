-- Daily counts.

-- name: queued_days
SELECT {stat_day} FROM waybill_stat_day

-- name: unqueue_day
-- ? day.
DELETE FROM waybill_stat_day WHERE stat_date = {date}

-- name: all_stats
SELECT {stat_day}, event_type, publish_status, event_count, purged_count FROM biz_event_stat

-- name: rows_to_count
-- ? first id, ? last id, ? limit, and the same again. One statement sees one moment, so that an event on its way into
-- the archive is counted once.
SELECT * FROM (
    SELECT id, {day} AS created, event_type, CASE WHEN deleted = 0 THEN publish_status ELSE -1 END AS state, 0 AS moved
    FROM biz_outbox_event WHERE id BETWEEN ? AND ? ORDER BY id LIMIT ?) AS in_table
UNION ALL
SELECT * FROM (
    SELECT id, {day} AS created, event_type, CASE WHEN deleted = 0 THEN publish_status ELSE -1 END AS state, 1 AS moved
    FROM biz_outbox_event_archive WHERE id BETWEEN ? AND ? ORDER BY id LIMIT ?) AS in_archive
