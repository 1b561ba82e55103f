-- Counts by status, and the backlog.

-- name: count_all
-- All events by status, as of one moment. The finished, which may be very many, are counted out of an index alone, and
-- less those that are deleted.
SELECT publish_status, COUNT(*), CAST(SUM({dead}) AS SIGNED), MIN(CASE WHEN publish_status = 0 THEN id END)
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0 GROUP BY publish_status
UNION ALL
SELECT publish_status, COUNT(*), 0, NULL FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (2, 4) GROUP BY publish_status
UNION ALL
SELECT publish_status, -COUNT(*), 0, NULL FROM biz_outbox_event FORCE INDEX (idx_deleted_create_time)
WHERE deleted <> 0 AND publish_status IN (2, 4) GROUP BY publish_status

-- name: count_by_indexes
-- The rows of count_in_one_pass. The finished events are counted as in count_all.
SELECT publish_status, publish_channel, topic, COUNT(*), CAST(SUM({dead}) AS SIGNED),
    MIN(CASE WHEN NOT {dead} THEN id END)
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0 GROUP BY publish_status, publish_channel, topic
UNION ALL
SELECT publish_status, NULL, NULL, COUNT(*), 0, NULL FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (2, 4) GROUP BY publish_status
UNION ALL
SELECT publish_status, NULL, NULL, -COUNT(*), 0, NULL FROM biz_outbox_event FORCE INDEX (idx_deleted_create_time)
WHERE deleted <> 0 AND publish_status IN (2, 4) GROUP BY publish_status

-- name: first_and_last_id
SELECT MIN(id), MAX(id) FROM biz_outbox_event

-- name: has_more_unsettled
-- A row if more than ? events are unfinished or dead, deleted ones included. Each status has a SELECT of its own. For
-- IN (0, 1, 3), MySQL estimates each status by the average, which the succeeded events dominate, and scans the index.
SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 0
UNION ALL SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 1
UNION ALL SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 3
LIMIT 1 OFFSET ?

-- name: next_slice
-- ? the first id of a slice, ? its rows.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id >= ? ORDER BY id LIMIT 1 OFFSET ?

-- name: count_slice
-- ? ? the first and the last id. The rows of count_in_one_pass, but finished events have their channel and topic too.
SELECT publish_status, publish_channel, topic, COUNT(*), COUNT(CASE WHEN {dead} THEN 1 END),
    MIN(CASE WHEN NOT {dead} THEN id END)
FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id >= ? AND id <= ? AND deleted = 0
GROUP BY publish_status, publish_channel, topic

-- name: has_deleted
SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_deleted_create_time) WHERE deleted <> 0 OR deleted IS NULL LIMIT 1

-- name: count_backlog_by_index
-- The rows of count_backlog in a table without deleted events, whose pending ones are counted out of the index alone.
SELECT 0, COUNT(*), 0, MIN(id) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 0
UNION ALL
SELECT publish_status, COUNT(*), CAST(SUM({dead}) AS SIGNED), MIN(CASE WHEN NOT {dead} THEN id END)
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status IN (1, 3) GROUP BY publish_status

-- name: count_archived
SELECT COUNT(*) FROM biz_outbox_event_archive

-- name: count_backlog
SELECT publish_status, COUNT(*), CAST(SUM({dead}) AS SIGNED), MIN(CASE WHEN NOT {dead} THEN id END)
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0
GROUP BY publish_status

-- name: count_by_status
SELECT publish_status, COUNT(*), CAST(SUM({dead}) AS SIGNED), MIN(CASE WHEN publish_status = 0 THEN id END)
FROM biz_outbox_event WHERE {conditions}
GROUP BY publish_status

-- name: backlog_by_channel
SELECT publish_channel, topic, COUNT(*)
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status IN (0, 1, 3) AND deleted = 0 AND NOT {dead}
GROUP BY publish_channel, topic ORDER BY publish_channel, topic

-- name: count_scheduled
-- ? now, and those of {conditions}.
SELECT publish_channel, topic, COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time > ? AND {scheduled}{conditions}
GROUP BY publish_channel, topic
