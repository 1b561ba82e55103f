-- Claims: finding the events that are due, in order where asked, and leasing them.

-- name: claim_new
-- ?1: go on after this id; ?2: not beyond that id.
SELECT {what} FROM biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL AND id > ?1 AND id <= ?2
ORDER BY id

-- name: claim_scheduled
-- ?1 now; ?2, ?3: go on after this time and id.
SELECT {what} FROM biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time <= ?1 AND (next_retry_time, id) > (?2, ?3)
ORDER BY next_retry_time, id

-- name: claim_retries
-- ?1 now; ?2, ?3: go on after this time and id.
SELECT {what} FROM biz_outbox_event INDEXED BY idx_outbox_failed
WHERE publish_status = 3 AND deleted = 0 AND next_retry_time <= ?1 AND (next_retry_time, id) > (?2, ?3)
  AND retry_count < max_retry_count
ORDER BY next_retry_time, id

-- name: aggregate_run
-- ?1 now; ?2: id of an event; ?3, ?4: from and up to these ids. The pending events that hold its aggregate, in order,
-- and whether each is due. As a condition, that would walk past all that are not.
SELECT {what}, next_retry_time IS NULL OR next_retry_time <= ?1 FROM biz_outbox_event INDEXED BY idx_outbox_order
WHERE aggregate_type = (SELECT aggregate_type FROM biz_outbox_event WHERE id = ?2)
  AND aggregate_id = (SELECT aggregate_id FROM biz_outbox_event WHERE id = ?2)
  AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND publish_status = 0 AND id >= ?3 AND id <= ?4 AND {holds}
ORDER BY id

-- name: earlier_unsettled
-- ?1 now; ?6 whether dead events block. For each unsettled event of this aggregate with ?4 < id < ?5, its Hold.
SELECT {hold} FROM biz_outbox_event INDEXED BY idx_outbox_order
WHERE aggregate_type = ?2 AND aggregate_id = ?3 AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND id > ?4 AND id < ?5 AND (?6 OR NOT {dead})

-- name: unsettled
-- ?1 now; ?2, ?3 an aggregate, which plain SQL may have named by BLOBs; ?4 whether dead events block; ?5 limit.
SELECT aggregate_id, id, {hold}, {order_time} FROM biz_outbox_event INDEXED BY idx_outbox_order
WHERE aggregate_type IN (?2, CAST(?2 AS BLOB)) AND aggregate_id IN (?3, CAST(?3 AS BLOB))
  AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0 AND (?4 OR NOT {dead})
LIMIT ?5

-- name: unsettled_rows
-- ?1 now; ?2 ids as JSON; ?3 whether dead events block. Those that still hold their aggregates.
SELECT id FROM biz_outbox_event NOT INDEXED
WHERE id IN (SELECT value FROM json_each(?2)) AND publish_status IN (0, 1, 3) AND deleted = 0 AND (?3 OR NOT {dead})
  AND {holds}

-- name: holding_by_state
-- See holding_events.hpp. ?1 now; ?2 limit of new events; ?3 whether dead events block; ?4 limit of the others. The
-- fourth column is an event's Hold, or NULL for a new one.
SELECT * FROM (SELECT id, aggregate_type, aggregate_id, NULL, create_time
               FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL ORDER BY id LIMIT ?2)
UNION ALL
SELECT * FROM (
    SELECT id, aggregate_type, aggregate_id, {hold}, {order_time} FROM biz_outbox_event INDEXED BY idx_outbox_new
    WHERE publish_status = 0 AND deleted = 0 AND next_retry_time <= {horizon}
    UNION ALL
    SELECT id, aggregate_type, aggregate_id, 1, create_time FROM biz_outbox_event INDEXED BY idx_outbox_lease
    WHERE publish_status = 1 AND deleted = 0
    UNION ALL
    SELECT id, aggregate_type, aggregate_id, iif(?3 OR NOT {dead}, {hold}, 0), create_time
    FROM biz_outbox_event INDEXED BY idx_outbox_failed
    WHERE publish_status = 3 AND deleted = 0
    LIMIT ?4)

-- name: leased_after
SELECT id, aggregate_type, aggregate_id FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND id > ?1

-- name: claim_rows
-- ?1 owner, ?2 lock_until, ?3 now, ?4 ids as JSON.
UPDATE biz_outbox_event
SET publish_status = {to:claim}, locked_by = ?1, lock_until = ?2, last_publish_time = ?3, update_time = ?3,
    version = version + 1
WHERE id IN (SELECT value FROM json_each(?4)) AND {from:claim}

-- name: next_due
-- ?1 now. The earliest event that is not due yet.
SELECT min(due) FROM (
    SELECT * FROM (SELECT next_retry_time AS due FROM biz_outbox_event INDEXED BY idx_outbox_new
                   WHERE publish_status = 0 AND deleted = 0 AND next_retry_time > ?1 ORDER BY next_retry_time LIMIT 1)
    UNION ALL
    SELECT * FROM (SELECT next_retry_time AS due FROM biz_outbox_event INDEXED BY idx_outbox_failed
                   WHERE publish_status = 3 AND deleted = 0 AND next_retry_time > ?1
                     AND retry_count < max_retry_count ORDER BY next_retry_time LIMIT 1))

-- name: end_of_ids
-- {end}: MIN or MAX.
SELECT {end}(id) FROM biz_outbox_event

-- name: order_index
-- Heads and followers of each aggregate; made when a claim first needs it.
CREATE INDEX IF NOT EXISTS idx_outbox_order ON biz_outbox_event (aggregate_type, aggregate_id)
    WHERE publish_status <> 2 AND publish_status <> 4 AND deleted = 0

-- name: held_index
-- The same without new events. It stands in for idx_outbox_order until that is needed: see sqlite_order_index.hpp.
CREATE INDEX IF NOT EXISTS idx_outbox_held ON biz_outbox_event (aggregate_type, aggregate_id)
    WHERE publish_status <> 2 AND publish_status <> 4 AND deleted = 0
      AND (publish_status <> 0 OR next_retry_time IS NOT NULL)

-- name: forget_held_index
DROP INDEX IF EXISTS idx_outbox_held

-- name: earlier_held
-- As earlier_unsettled, without new events.
SELECT {hold} FROM biz_outbox_event INDEXED BY idx_outbox_held
WHERE aggregate_type = ?2 AND aggregate_id = ?3 AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND (publish_status <> 0 OR next_retry_time IS NOT NULL) AND id > ?4 AND id < ?5 AND (?6 OR NOT {dead})

-- name: held_and_new
-- As unsettled, with the ids of the aggregate's new events in ?6.
SELECT aggregate_id, id, {hold}, {order_time} FROM biz_outbox_event INDEXED BY idx_outbox_held
WHERE aggregate_type IN (?2, CAST(?2 AS BLOB)) AND aggregate_id IN (?3, CAST(?3 AS BLOB))
  AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND (publish_status <> 0 OR next_retry_time IS NOT NULL) AND (?4 OR NOT {dead})
UNION ALL
SELECT aggregate_id, id, 1, create_time FROM biz_outbox_event NOT INDEXED
WHERE id IN (SELECT value FROM json_each(?6)) AND publish_status = 0
LIMIT ?5

-- name: held_run
-- As aggregate_run, without new events.
SELECT {what}, next_retry_time <= ?1 FROM biz_outbox_event INDEXED BY idx_outbox_held
WHERE aggregate_type = (SELECT aggregate_type FROM biz_outbox_event WHERE id = ?2)
  AND aggregate_id = (SELECT aggregate_id FROM biz_outbox_event WHERE id = ?2)
  AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND (publish_status <> 0 OR next_retry_time IS NOT NULL) AND publish_status = 0 AND id >= ?3 AND id <= ?4 AND {holds}
ORDER BY id
