-- Counts by status, and the backlog.

-- name: count_all
-- Counts by status from the small indexes; "succeeded" is what is left of the total.
SELECT
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_new WHERE publish_status = 0 AND deleted = 0),
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease WHERE publish_status = 1 AND deleted = 0),
    (SELECT count(*) FROM biz_outbox_event) -
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_aside
     WHERE (publish_status = 4 OR deleted <> 0) AND deleted <> 0),
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0),
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_aside
     WHERE (publish_status = 4 OR deleted <> 0) AND publish_status = 4 AND deleted = 0)

-- name: count_archived
SELECT count(*) FROM biz_outbox_event_archive

-- name: count_backlog
-- Pending, in progress, retryable, failed; the first id in progress, the first retryable one.
SELECT
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_new WHERE publish_status = 0 AND deleted = 0),
    held.events, retryable.events,
    (SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0),
    held.first, retryable.first
FROM (SELECT count(*) AS events, min(id) AS first FROM biz_outbox_event INDEXED BY idx_outbox_lease
      WHERE publish_status = 1 AND deleted = 0) AS held,
     (SELECT count(*) AS events, min(id) AS first FROM biz_outbox_event INDEXED BY idx_outbox_failed
      WHERE publish_status = 3 AND deleted = 0 AND next_retry_time IS NOT NULL
        AND retry_count < max_retry_count) AS retryable

-- name: count_by_indexes
-- The rows of count_in_one_pass, without reading a finished event: "succeeded" is what is left of the total.
WITH unfinished(status, channel, topic, events, dead, first) AS (
    SELECT 0, publish_channel, topic, count(*), 0, min(id) FROM biz_outbox_event INDEXED BY idx_outbox_new
    WHERE publish_status = 0 AND deleted = 0 GROUP BY 2, 3
    UNION ALL
    SELECT 1, publish_channel, topic, count(*), 0, min(id) FROM biz_outbox_event INDEXED BY idx_outbox_lease
    WHERE publish_status = 1 AND deleted = 0 GROUP BY 2, 3
    UNION ALL
    SELECT 3, publish_channel, topic, count(*), sum({dead}), min(CASE WHEN NOT {dead} THEN id END)
    FROM biz_outbox_event INDEXED BY idx_outbox_failed WHERE publish_status = 3 AND deleted = 0 GROUP BY 2, 3),
aside(events, cancelled) AS (
    SELECT count(*), count(CASE WHEN deleted = 0 THEN 1 END) FROM biz_outbox_event INDEXED BY idx_outbox_aside
    WHERE publish_status = 4 OR deleted <> 0)
SELECT * FROM unfinished
UNION ALL
SELECT 4, NULL, NULL, cancelled, 0, NULL FROM aside
UNION ALL
SELECT 2, NULL, NULL,
    (SELECT count(*) FROM biz_outbox_event) - aside.events - (SELECT coalesce(sum(events), 0) FROM unfinished), 0, NULL
FROM aside

-- name: guards_statuses
-- Whether every row has a status. Only then is "succeeded" what the other statuses leave of the total.
SELECT instr(sql, 'publish_status BETWEEN 0 AND 4') > 0 AND (
    SELECT sum("notnull") FROM pragma_table_info('biz_outbox_event') WHERE name IN ('publish_status', 'deleted')) = 2
FROM sqlite_schema WHERE type = 'table' AND name = 'biz_outbox_event'

-- name: count_by_status
-- ?1 event type, ?2 topic, ?3 from, ?4 until; NULL: any.
SELECT publish_status, count(*), sum({dead}), min(CASE WHEN publish_status = 0 THEN id END)
FROM biz_outbox_event
WHERE deleted = 0 AND (?1 IS NULL OR event_type = ?1) AND (?2 IS NULL OR topic = ?2)
  AND (?3 IS NULL OR create_time >= ?3) AND (?4 IS NULL OR create_time < ?4)
GROUP BY publish_status

-- name: count_dead
SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed
WHERE publish_status = 3 AND deleted = 0 AND {dead}

-- name: count_type_by_status
-- The seed's question, by its index: ?1 event type, ?2 topic or NULL, ?3 from, ?4 until.
SELECT publish_status, count(*), sum({dead}), min(CASE WHEN publish_status = 0 THEN id END)
FROM biz_outbox_event
WHERE deleted = 0 AND event_type = ?1 AND (?2 IS NULL OR topic = ?2)
  AND create_time >= coalesce(?3, 0) AND create_time < coalesce(?4, 9223372036854775807)
GROUP BY publish_status

-- name: backlog_by_channel
SELECT publish_channel, topic, sum(n) FROM (
    SELECT publish_channel, topic, count(*) AS n FROM biz_outbox_event INDEXED BY idx_outbox_new
    WHERE publish_status = 0 AND deleted = 0 GROUP BY 1, 2
    UNION ALL
    SELECT publish_channel, topic, count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease
    WHERE publish_status = 1 AND deleted = 0 GROUP BY 1, 2
    UNION ALL
    SELECT publish_channel, topic, count(*) FROM biz_outbox_event INDEXED BY idx_outbox_failed
    WHERE publish_status = 3 AND deleted = 0 AND NOT {dead} GROUP BY 1, 2)
GROUP BY 1, 2 ORDER BY 1, 2

-- name: count_scheduled
-- ? now, and those of {conditions}.
SELECT publish_channel, topic, count(*) FROM biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time > ? AND {scheduled}{conditions} GROUP BY 1, 2

-- name: first_pending
-- NULL times are in id order already; the scheduled ones are few.
SELECT min(id) FROM (
    SELECT * FROM (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
                   WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL ORDER BY id LIMIT 1)
    UNION ALL
    SELECT min(id) FROM biz_outbox_event INDEXED BY idx_outbox_new
    WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NOT NULL)
