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
