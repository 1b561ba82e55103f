-- Claims: finding the events that are due, in order where asked, and leasing them.

-- name: look_new
-- Candidates, not locked; without {kept} out of the index alone. ? from this id, ? not beyond that id, ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time IS NULL {fresh} {kept} AND id >= ? AND id <= ?
ORDER BY id LIMIT ?

-- name: look_scheduled
-- {order} next_retry_time, id (or without id, in whole). {since} ? ? go on after this time and id; ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time <= UTC_TIMESTAMP(6) AND deleted = 0
  AND {since}(next_retry_time > ? OR id > ?)
ORDER BY {order} LIMIT ?

-- name: look_retries
-- {order} next_retry_time, id (or without id, in whole). {since} ? ? go on after this time and id; ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 3 AND next_retry_time <= UTC_TIMESTAMP(6) AND retry_count < max_retry_count AND deleted = 0
  AND {since}(next_retry_time > ? OR id > ?)
ORDER BY {order} LIMIT ?

-- name: look_released
-- With the seed's index: look_new for events that were tried {tries}. ? from this id, ? not beyond that id, ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time IS NULL AND retry_count {tries} AND deleted = 0 AND id >= ? AND id <= ?
ORDER BY id LIMIT ?

-- name: unsettled
-- ? type, ids…, ? not beyond this id, ? whether dead events block, ? limit: what stands in front, in no order,
-- with its Hold.
SELECT aggregate_id, id, {hold}, {order_time} FROM biz_outbox_event FORCE INDEX (idx_aggregate)
WHERE aggregate_type = ? AND aggregate_id IN ({list}) AND publish_status IN (0, 1, 3) AND deleted = 0 AND id <= ?
  AND (? = 1 OR NOT {dead})
LIMIT ?

-- name: first_unsettled
-- The first that hold one aggregate. The index has each status in an order of its own, so each has a part: ? type,
-- ? ? id, ? not beyond this id, ? whether dead events block (in the first part only), ? limit. The id is also compared
-- as bytes, because a user's column may ignore case, and another aggregate's events must not use up the limit.
(SELECT id, {hold} FROM biz_outbox_event FORCE INDEX (idx_aggregate)
 WHERE aggregate_type = ? AND aggregate_id = ? AND CONVERT(aggregate_id USING utf8mb4) = CAST(? AS BINARY)
   AND publish_status = 3 AND deleted = 0 AND id <= ? AND (? = 1 OR NOT {dead}) ORDER BY id LIMIT ?)
UNION ALL
(SELECT id, {hold} FROM biz_outbox_event FORCE INDEX (idx_aggregate)
 WHERE aggregate_type = ? AND aggregate_id = ? AND CONVERT(aggregate_id USING utf8mb4) = CAST(? AS BINARY)
   AND publish_status = 1 AND deleted = 0 AND id <= ? ORDER BY id LIMIT ?)
UNION ALL
(SELECT id, {hold} FROM biz_outbox_event FORCE INDEX (idx_aggregate)
 WHERE aggregate_type = ? AND aggregate_id = ? AND CONVERT(aggregate_id USING utf8mb4) = CAST(? AS BINARY)
   AND publish_status = 0 AND deleted = 0 AND id <= ? AND {holds} ORDER BY id LIMIT ?)

-- name: unsettled_rows
-- ids…, ? whether dead events block: those that still stand in front. By the primary key: the other indexes hold what
-- was settled.
SELECT id, {hold} FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND publish_status IN (0, 1, 3) AND deleted = 0 AND (? = 1 OR NOT {dead}) AND {holds}

-- name: holding_by_state
-- See holding_events.hpp. ? limit of new events; ? whether dead events block; ? whether the index has retry_count;
-- ? limit of the others. The fourth column is an event's Hold, or NULL for a new one.
(SELECT id, aggregate_type, aggregate_id, NULL, create_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE publish_status = 0 AND next_retry_time IS NULL {fresh} AND deleted = 0 ORDER BY id LIMIT ?)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, IF(? = 1 OR NOT {dead}, {hold}, 0), {order_time}
 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
 WHERE (publish_status IN (1, 3) OR (publish_status = 0 AND next_retry_time <= {horizon})
        OR (? = 1 AND publish_status = 0 AND next_retry_time IS NULL AND retry_count <> 0)) AND deleted = 0
 LIMIT ?)

-- name: leased_after
SELECT id, aggregate_type, aggregate_id FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 1 AND deleted = 0 AND id > ?

-- name: aggregates_of
-- ids…
SELECT id, aggregate_type, aggregate_id FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id IN ({list})

-- name: aggregate_run
-- ? ? aggregate, ? ? from and up to these ids, ? limit. Of its first pending events that hold, the due ones, in order.
-- The aggregate must be a constant: if a join brings it, the server sorts all of its events.
SELECT {lean} FROM (
    SELECT {lean}, next_retry_time AS due FROM biz_outbox_event FORCE INDEX (idx_aggregate)
    WHERE aggregate_type = ? AND aggregate_id = ? AND publish_status = 0 AND deleted = 0 AND id >= ? AND id <= ?
      AND {holds}
    ORDER BY id LIMIT ?) AS front
WHERE due IS NULL OR due <= UTC_TIMESTAMP(6) ORDER BY id

-- name: lock_rows
-- ids…, ? limit: those that are still claimable and that nobody else has locked.
SELECT {columns}, UTC_TIMESTAMP(6) FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND {from:claim} AND deleted = 0 AND NOT {dead}
  AND (next_retry_time IS NULL OR next_retry_time <= UTC_TIMESTAMP(6))
ORDER BY id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: claim_rows
-- ? owner, ? lock_until, ? now, ? now, ids… By the primary key: the other index is where deadlocks come from.
-- No counter may leave INT, now or when the event is settled: the statement would fail for all its rows.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:claim}, locked_by = ?, lock_until = ?, last_publish_time = ?, update_time = ?,
    version = version % 2147483647 + 1, retry_count = LEAST(retry_count, 2147483646)
WHERE id IN ({list}) AND {from:claim}

-- name: index_front
-- ? ? limits. The first pending and the first failed events, and whether each is due. It reads the index alone.
-- With `IN (0, 3)`, MySQL 8 would scan the whole index, because FORCE INDEX keeps it from estimating the ranges.
(SELECT publish_status, next_retry_time <= UTC_TIMESTAMP(6), id, {tries}
 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 0 ORDER BY next_retry_time LIMIT ?)
UNION ALL
(SELECT publish_status, next_retry_time <= UTC_TIMESTAMP(6), id, {tries}
 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time) WHERE publish_status = 3 ORDER BY next_retry_time LIMIT ?)

-- name: last_due
-- ? limit. The last pending events that are due, in the order of either claim index.
SELECT id FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND (next_retry_time IS NULL OR next_retry_time <= UTC_TIMESTAMP(6))
ORDER BY next_retry_time DESC, {by_tries} id DESC LIMIT ?

-- name: claimable_counts
-- ? ? when the last claim was. What changes when there may be new work: how many events are new, how many waiting ones
-- became due, how many are dead (one less, and an ordered aggregate moves). Counted up to 200 only.
SELECT
    (SELECT COUNT(*) FROM (SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 0 AND next_retry_time IS NULL LIMIT 200) AS new_ones),
    (SELECT COUNT(*) FROM (SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 0 AND next_retry_time >= ? AND next_retry_time <= UTC_TIMESTAMP(6) LIMIT 200) AS scheduled),
    (SELECT COUNT(*) FROM (SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 3 AND next_retry_time >= ? AND next_retry_time <= UTC_TIMESTAMP(6) LIMIT 200) AS retries),
    (SELECT COUNT(*) FROM (SELECT 1 FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 3 AND next_retry_time IS NULL LIMIT 200) AS dead)

-- name: next_due
-- The earliest event that is not due yet.
SELECT MIN(due) FROM (
    (SELECT next_retry_time AS due FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 0 AND next_retry_time > UTC_TIMESTAMP(6) AND deleted = 0
     ORDER BY next_retry_time LIMIT 1)
    UNION ALL
    (SELECT next_retry_time FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
     WHERE publish_status = 3 AND next_retry_time > UTC_TIMESTAMP(6) AND retry_count < max_retry_count AND deleted = 0
     ORDER BY next_retry_time LIMIT 1)) AS coming

-- name: next_released
-- With the seed's index, ? tries: how often the next new events were tried of those tried more often. Reads no rows.
SELECT retry_count FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time IS NULL AND retry_count > ? AND retry_count <> 0
ORDER BY retry_count LIMIT 1

-- name: end_of_ids
-- {end}: MIN or MAX.
SELECT {end}(id) FROM biz_outbox_event
