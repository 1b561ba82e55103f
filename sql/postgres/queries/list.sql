-- Lists, counts, replays and notes. sql/mysql/queries describes the parameters. A statement with the comment `report`
-- may read much of a table, and is planned for its values with the planner's defaults.

-- name: find
SELECT {columns} FROM biz_outbox_event WHERE event_no = ?

-- name: find_archived
SELECT {columns} FROM biz_outbox_event_archive WHERE event_no = ?

-- name: list
SELECT /* report */ {columns} FROM biz_outbox_event WHERE {conditions} ORDER BY id {direction} LIMIT ?

-- name: list_by_index
-- {conditions} name a partial index as claims do, and {index} is its order.
SELECT {columns} FROM biz_outbox_event WHERE {conditions} ORDER BY {index} LIMIT ?

-- name: sample_backlog
(SELECT {columns} FROM biz_outbox_event WHERE {is_new} ORDER BY id + 0 LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0 ORDER BY next_retry_time LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NOT NULL
 ORDER BY next_retry_time LIMIT ?)
UNION ALL
(SELECT {columns} FROM biz_outbox_event WHERE {is_leased} ORDER BY id + 0 LIMIT ?)

-- name: count_backlog_by_index
-- The rows of count_backlog, a status perhaps in two. New events are counted out of their index alone.
SELECT /* report */ 0, COUNT(*), 0, (SELECT id FROM biz_outbox_event WHERE {is_new} ORDER BY id + 0 LIMIT 1)
FROM biz_outbox_event WHERE {is_new}
UNION ALL
SELECT 1, COUNT(*), 0, MIN(id + 0) FROM biz_outbox_event WHERE {is_leased}
UNION ALL
SELECT publish_status, COUNT(*), COUNT(*) FILTER (WHERE {dead}), MIN(id) FILTER (WHERE NOT {dead})
FROM biz_outbox_event WHERE {is_waiting} GROUP BY publish_status

-- name: count_all
SELECT /* report */ {status_counts} FROM biz_outbox_event WHERE deleted = 0 GROUP BY publish_status

-- name: count_by_status
SELECT /* report */ {status_counts} FROM biz_outbox_event WHERE {conditions} GROUP BY publish_status

-- name: count_archived
SELECT /* report */ COUNT(*) FROM biz_outbox_event_archive

-- name: count_backlog
SELECT /* report */ publish_status, COUNT(*), COUNT(*) FILTER (WHERE {dead}), MIN(id) FILTER (WHERE NOT {dead})
FROM biz_outbox_event WHERE {is_unsettled} GROUP BY publish_status

-- name: backlog_by_channel
SELECT /* report */ publish_channel, topic, COUNT(*) FROM biz_outbox_event WHERE {is_unsettled} AND NOT {dead}
GROUP BY publish_channel, topic ORDER BY publish_channel, topic NULLS FIRST

-- name: count_scheduled
SELECT /* report */ publish_channel, topic, COUNT(*) FROM biz_outbox_event
WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time > ? AND {scheduled}{conditions}
GROUP BY publish_channel, topic

-- name: published
SELECT /* report */ {what} FROM biz_outbox_event
WHERE publish_status = 2 AND deleted = 0 AND last_publish_time >= ? AND (last_publish_time > ? OR id > ?)
ORDER BY last_publish_time, id LIMIT ?

-- name: last_published
SELECT /* report */ MAX(last_publish_time) FROM biz_outbox_event WHERE publish_status = 2 AND deleted = 0

-- name: set_claim_time
UPDATE biz_outbox_event SET last_publish_time = COALESCE(?, update_time) WHERE id IN ({list})

-- name: add_note
-- A note that exists is locked, but not written.
INSERT INTO waybill_note VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = waybill_note.value WHERE false

-- name: set_note
INSERT INTO waybill_note VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value

-- name: add_to_counter
INSERT INTO waybill_counter VALUES (?, ?)
ON CONFLICT (name) DO UPDATE SET value = waybill_counter.value + excluded.value

-- name: counter
SELECT value FROM waybill_counter WHERE name = ?
