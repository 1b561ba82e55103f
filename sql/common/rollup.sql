-- Daily counts.

-- name: queued_days
SELECT {stat_day} FROM waybill_stat_day

-- name: stat_of_day
-- ? day.
SELECT event_type, publish_status, event_count, purged_count FROM biz_event_stat WHERE stat_date = {date}

-- name: unqueue_day
-- ? day.
DELETE FROM waybill_stat_day WHERE stat_date = {date}
