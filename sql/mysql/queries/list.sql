-- Finding one event, and lists by a filter.

-- name: find
SELECT {columns} FROM biz_outbox_event WHERE event_no = ?

-- name: find_archived
SELECT {columns} FROM biz_outbox_event_archive WHERE event_no = ?

-- name: list
SELECT {columns} FROM biz_outbox_event {index}
WHERE {conditions}
ORDER BY id {direction} LIMIT ?

-- name: ids_between
-- Between which ids the events lie that match the conditions, which {index} answers alone.
SELECT MIN(id), MAX(id) FROM biz_outbox_event FORCE INDEX ({index}) WHERE {conditions}

-- name: sample_backlog
-- ? ? ? ?: the limit of new, scheduled, retried and claimed events. Each part is in the order of the index.
(SELECT {columns} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 0 AND next_retry_time IS NULL AND deleted = 0 LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 0 AND next_retry_time IS NOT NULL AND deleted = 0 ORDER BY next_retry_time LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 3 AND next_retry_time IS NOT NULL AND deleted = 0 ORDER BY next_retry_time LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 1 AND deleted = 0 LIMIT ?)
