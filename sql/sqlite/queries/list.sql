-- Finding one event, and lists by a filter.

-- name: find
-- Plain SQL may have given the number as bytes, or both ways: then the first one is the event.
SELECT {columns} FROM biz_outbox_event WHERE id = (
    SELECT min(+id) FROM biz_outbox_event WHERE event_no IN (?1, CAST(?1 AS BLOB)))

-- name: find_by_id
SELECT {columns} FROM biz_outbox_event WHERE id = ?1

-- name: find_archived
-- Plain SQL may have given the number as bytes, or both ways: then the first one is the event.
SELECT {columns} FROM biz_outbox_event_archive WHERE id = (
    SELECT min(+id) FROM biz_outbox_event_archive WHERE event_no IN (?1, CAST(?1 AS BLOB)))

-- name: filter
-- The conditions of EventFilter beside the one that drives the query; NULL: any.
(?2 IS NULL OR publish_status IN (SELECT value FROM json_each(?2)))
  AND (?3 IS NULL OR {dead} = ?3)
  AND (?4 IS NULL OR ((publish_status = 0 OR publish_status = 3) AND NOT {dead}
                      AND (next_retry_time IS NULL OR next_retry_time <= ?4)))
  AND (?5 IS NULL OR (publish_status = 1 AND lock_until <= ?5))
  AND (?6 IS NULL OR CAST(event_no AS TEXT) = ?6)
  AND (?7 IS NULL OR aggregate_type = ?7) AND (?8 IS NULL OR aggregate_id = ?8)
  AND (?9 IS NULL OR event_type = ?9) AND (?10 IS NULL OR topic = ?10) AND (?11 IS NULL OR publish_channel = ?11)
  AND (?12 IS NULL OR trace_id = ?12) AND (?13 IS NULL OR create_time >= ?13) AND (?14 IS NULL OR create_time < ?14)
  AND (?15 IS NULL OR retry_count >= ?15) AND deleted = 0

-- name: list_by_aggregate
-- An aggregate's life (idx_aggregate when there).
SELECT {columns} FROM biz_outbox_event
WHERE aggregate_type = ?7 AND aggregate_id = ?8 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_unsettled_of_aggregate
-- An aggregate's unfinished and dead events, by the index of ordered claims.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_order
WHERE aggregate_type = ?7 AND aggregate_id = ?8 AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_aggregate_id
-- An aggregate's life, its type unsaid: each type there is, found by leaps over the index.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_aggregate
WHERE aggregate_type IN (
    WITH RECURSIVE types(name) AS (
        SELECT min(aggregate_type) FROM biz_outbox_event
        UNION ALL
        SELECT (SELECT min(aggregate_type) FROM biz_outbox_event WHERE aggregate_type > name) FROM types
        WHERE name IS NOT NULL)
    SELECT name FROM types)
  AND aggregate_id = ?8 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_aggregate_type
-- Aggregates of a type that has few events.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_aggregate
WHERE aggregate_type = ?7 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_id
-- No condition that has an index: in id order.
SELECT {columns} FROM biz_outbox_event
WHERE true AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_number
-- By event number.
SELECT {columns} FROM biz_outbox_event
WHERE event_no IN (?6, CAST(?6 AS BLOB)) AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_time
-- A time that has few events.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_create_time
WHERE create_time >= coalesce(?13, -9223372036854775807) AND create_time < coalesce(?14, 9223372036854775807)
  AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_topic
-- A topic that has few events, of a time.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_topic_create_time
WHERE topic = ?10 AND create_time >= coalesce(?13, -9223372036854775807)
  AND create_time < coalesce(?14, 9223372036854775807) AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_trace
-- By trace (idx_trace_id when there).
SELECT {columns} FROM biz_outbox_event
WHERE trace_id = ?12 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_by_type
-- A type that has few events, of a time.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_event_type_create_time
WHERE event_type = ?9 AND create_time >= coalesce(?13, -9223372036854775807)
  AND create_time < coalesce(?14, 9223372036854775807) AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_cancelled
-- Cancelled.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_aside
WHERE (publish_status = 4 OR deleted <> 0) AND publish_status = 4 AND deleted = 0 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_given_up
-- Failed, never to be tried again: the index has them in id order.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_failed
WHERE publish_status = 3 AND deleted = 0 AND next_retry_time IS NULL AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_in_progress
-- In progress, or those whose lease ran out.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_new
-- Pending, due at once: the index has them in id order.
SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16

-- name: list_retries
-- Failed, to be tried again at a time. Only ids are sorted, so that the rows of others are not read.
SELECT {columns} FROM biz_outbox_event
WHERE id IN (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_failed
             WHERE publish_status = 3 AND deleted = 0 AND next_retry_time <= 9223372036854775807 AND {page} AND {filter}
             ORDER BY id {direction} LIMIT ?16)
ORDER BY id {direction}

-- name: list_scheduled
-- Pending, due at a time. Only ids are sorted, so that the rows of others are not read.
SELECT {columns} FROM biz_outbox_event
WHERE id IN (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
             WHERE publish_status = 0 AND deleted = 0 AND next_retry_time <= 9223372036854775807 AND {page} AND {filter}
             ORDER BY id {direction} LIMIT ?16)
ORDER BY id {direction}

-- name: sample_backlog
-- ?1 to ?4: the limit of new, scheduled, retried and claimed events.
SELECT * FROM (SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL ORDER BY id LIMIT ?1)
UNION ALL
SELECT * FROM (SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NOT NULL
               ORDER BY next_retry_time LIMIT ?2)
UNION ALL
SELECT * FROM (SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_failed
               WHERE publish_status = 3 AND deleted = 0 AND next_retry_time IS NOT NULL
               ORDER BY next_retry_time LIMIT ?3)
UNION ALL
SELECT * FROM (SELECT {columns} FROM biz_outbox_event INDEXED BY idx_outbox_lease
               WHERE publish_status = 1 AND deleted = 0 ORDER BY lock_until LIMIT ?4)

-- name: count_of_aggregate_type
-- How many events the aggregates of a type have, between which ids: ?1 type. The index has no time (?2 ?3).
SELECT count(*), min(id), max(id) FROM biz_outbox_event INDEXED BY idx_aggregate
WHERE aggregate_type = ?1 AND ?2 < ?3

-- name: count_of_time
-- How many events a time has, between which ids: ?2 from, ?3 until.
SELECT count(*), min(id), max(id) FROM biz_outbox_event INDEXED BY idx_create_time
WHERE create_time >= ?2 AND create_time < ?3

-- name: count_of_topic
-- How many events a topic has in a time, between which ids: ?1 topic, ?2 from, ?3 until.
SELECT count(*), min(id), max(id) FROM biz_outbox_event INDEXED BY idx_topic_create_time
WHERE topic = ?1 AND create_time >= ?2 AND create_time < ?3

-- name: count_of_type
-- How many events a type has in a time, between which ids: ?1 type, ?2 from, ?3 until.
SELECT count(*), min(id), max(id) FROM biz_outbox_event INDEXED BY idx_event_type_create_time
WHERE event_type = ?1 AND create_time >= ?2 AND create_time < ?3

-- name: newest_time
-- When the newest event was created.
SELECT create_time FROM biz_outbox_event ORDER BY id DESC LIMIT 1
