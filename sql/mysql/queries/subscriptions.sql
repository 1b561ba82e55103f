-- Subscriptions: the rows behind ISubscriptionTables (core/include/waybill/subscription_tables.hpp). Times are
-- microseconds since 1970; {onwards} and {direction} are `>=` and ASC, or `<=` and DESC.

-- name: create_subscription_tables
-- No migration: a store without them is current, and gets them from `init` or with its first subscription.
-- event_table is empty for biz_outbox_event, else a table of the user's. A queue whose number is 0 or negative belongs
-- to no subscription: it lists the changed events of one table. The marks of a table whose name is a quote and a
-- subscription's id are the pages of that one's history of attempts.
CREATE TABLE IF NOT EXISTS waybill_subscription (
    id BIGINT NOT NULL AUTO_INCREMENT,
    event_table VARCHAR(64) COLLATE {exact} NOT NULL,
    name VARCHAR(64) COLLATE {exact} NOT NULL,
    catching_up TINYINT NOT NULL,
    state TEXT NOT NULL,
    definition MEDIUMTEXT NOT NULL,
    PRIMARY KEY (id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

CREATE TABLE IF NOT EXISTS waybill_subscription_mark (
    event_table VARCHAR(64) COLLATE {exact} NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    takers MEDIUMTEXT NOT NULL,
    PRIMARY KEY (event_table, event_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

CREATE TABLE IF NOT EXISTS waybill_subscription_queue (
    subscription BIGINT NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    queued BIGINT NOT NULL,
    PRIMARY KEY (subscription, event_id),
    KEY idx_queue_age (subscription, queued),
    KEY idx_queue_event (event_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

CREATE TABLE IF NOT EXISTS waybill_subscription_held (
    subscription BIGINT NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    aggregate BIGINT NOT NULL,
    due BIGINT NOT NULL,
    dead TINYINT NOT NULL,
    attempts INT NOT NULL,
    queued BIGINT NOT NULL,
    changed BIGINT NOT NULL,
    reason VARCHAR(1000) NOT NULL,
    PRIMARY KEY (event_id, subscription),
    KEY idx_held_event (subscription, event_id),
    KEY idx_held_due (subscription, due, event_id),
    KEY idx_held_aggregate (subscription, aggregate, dead, event_id),
    KEY idx_held_age (subscription, queued)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};

-- name: subscription_insert
INSERT INTO waybill_subscription (event_table, name, definition, state, catching_up) VALUES (?, ?, ?, '', 0)

-- name: subscription_states
SELECT id, state FROM waybill_subscription WHERE id IN ({list})

-- name: subscription_set_states
-- Ids, their states, the ids again.
UPDATE waybill_subscription SET catching_up = 0, state = ELT(FIELD(id, {list}), {list}) WHERE id IN ({list})

-- name: subscription_next_times
-- Each part jumps from one subscription to the next in its index.
SELECT subscription, 0 FROM waybill_subscription_queue GROUP BY subscription
UNION ALL
SELECT subscription, MIN(due) FROM waybill_subscription_held FORCE INDEX (idx_held_due) GROUP BY subscription

-- name: subscription_oldest_times
-- It jumps in the same way, through the indexes by age.
SELECT subscription, MIN(queued) FROM waybill_subscription_queue GROUP BY subscription
UNION ALL
SELECT subscription, MIN(queued) FROM waybill_subscription_held GROUP BY subscription

-- name: event_ids
-- ? from this id, ? limit.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY) WHERE id {onwards} ? ORDER BY id {direction} LIMIT ?

-- name: unmarked_ids
-- ? from this id, ? to that one, ? event table, ? now, ? limit. `| 0`: a negative key is kept as its 64 bits.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id >= ? AND id <= ?
  AND (SELECT 1 FROM waybill_subscription_mark WHERE event_table = ? AND event_id = (id | 0)) IS NULL
  AND ({scheduled} AND next_retry_time > ?) IS NOT TRUE
ORDER BY id LIMIT ?

-- name: pending_marks
-- ? event table, ? the time of {due}, ? from this id, ? limit. Pending events, each with the start of its mark.
-- retry_count stands before the id in the seed's index. An event that was tried has been claimed, and so was listed.
SELECT id, (SELECT substr(takers, 1, 9) FROM waybill_subscription_mark WHERE event_table = ? AND event_id = id),
       event_no, aggregate_id, event_type, create_time, next_retry_time
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 0 AND next_retry_time {due} AND retry_count = 0 AND deleted = 0 AND id >= ?
ORDER BY {order} LIMIT ?

-- name: pending_marks_before
-- ? event table, ? ? aggregate, ? from this id backwards, ? limit. The same within one aggregate.
SELECT id, (SELECT substr(takers, 1, 9) FROM waybill_subscription_mark WHERE event_table = ? AND event_id = id),
       event_no, aggregate_id, event_type, create_time, next_retry_time
FROM biz_outbox_event FORCE INDEX (idx_aggregate)
WHERE aggregate_type = ? AND aggregate_id = ? AND publish_status = 0 AND deleted = 0 AND id <= ?
ORDER BY id DESC LIMIT ?

-- name: marks_among
-- ? event table, ids.
SELECT event_id, takers FROM waybill_subscription_mark FORCE INDEX (PRIMARY)
WHERE event_table = ? AND event_id IN ({list})

-- name: marks_walk
-- ? event table, ? from this id, ? limit.
SELECT event_id FROM waybill_subscription_mark FORCE INDEX (PRIMARY)
WHERE event_table = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: marks_between
-- Event tables, ? from this id, ? to that one.
SELECT event_table, event_id, takers FROM waybill_subscription_mark
WHERE event_table IN ({list}) AND event_id >= ? AND event_id <= ?

-- name: marks_put
REPLACE INTO waybill_subscription_mark (event_table, event_id, takers) VALUES {rows}

-- name: marks_erase
DELETE FROM waybill_subscription_mark WHERE event_table = ? AND event_id IN ({list})

-- name: queue_walk
-- ? subscription, ? from this id, ? limit.
SELECT event_id, queued FROM waybill_subscription_queue FORCE INDEX (PRIMARY)
WHERE subscription = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: queue_front
-- ? subscription, ? limit.
SELECT event_id, queued FROM waybill_subscription_queue FORCE INDEX (PRIMARY)
WHERE subscription = ? ORDER BY event_id LIMIT ?

-- name: queue_among
SELECT event_id FROM waybill_subscription_queue FORCE INDEX (PRIMARY)
WHERE subscription = ? AND event_id IN ({list})

-- name: queue_put
INSERT IGNORE INTO waybill_subscription_queue (subscription, event_id, queued) VALUES {rows}

-- name: queue_erase
DELETE FROM waybill_subscription_queue WHERE subscription = ? AND event_id IN ({list})

-- name: queue_erase_pairs
-- Rows of a subscription and an event.
DELETE FROM waybill_subscription_queue WHERE (subscription, event_id) IN ({rows})

-- name: held_first_dues
-- One index entry for each subscription. MIN() with GROUP BY may read all its held rows.
SELECT one.id, (SELECT due FROM waybill_subscription_held FORCE INDEX (idx_held_due)
                WHERE subscription = one.id ORDER BY due LIMIT 1)
FROM waybill_subscription AS one FORCE INDEX (PRIMARY) WHERE one.id IN ({list})

-- name: held_walk
-- ? subscription, ? from this id, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held FORCE INDEX (idx_held_event)
WHERE subscription = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: held_among
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held FORCE INDEX (idx_held_event)
WHERE subscription = ? AND event_id IN ({list})

-- name: held_by_time
-- ? subscription, ? due before, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held FORCE INDEX (idx_held_due)
WHERE subscription = ? AND due < ? ORDER BY due, event_id LIMIT ?

-- name: held_of
-- ? subscription, ? aggregate, ? dead, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held FORCE INDEX (idx_held_aggregate)
WHERE subscription = ? AND aggregate = ? AND dead = ? ORDER BY event_id LIMIT ?

-- name: held_aggregates
-- ? subscription, aggregates. It does not walk their rows.
SELECT aggregate FROM waybill_subscription_held FORCE INDEX (idx_held_aggregate)
WHERE subscription = ? AND aggregate IN ({list}) GROUP BY subscription, aggregate

-- name: held_put
REPLACE INTO waybill_subscription_held (subscription, event_id, aggregate, due, dead, attempts, reason, queued, changed)
VALUES {rows}

-- name: held_erase
DELETE FROM waybill_subscription_held WHERE subscription = ? AND event_id IN ({list})

-- name: held_free
-- ? now, ? subscription, ? now, ? never.
UPDATE waybill_subscription_held SET due = ?
WHERE subscription = ? AND due > ? AND (due = ? OR (due = queued AND aggregate >= 0)) AND dead = 0

-- name: unowed
-- With one of the two forms of `unqueued`, the condition that no subscription needs the event any more. Subqueries
-- that give a value are run as they are written.
({event_deleted} <> 0
 OR (SELECT 1 FROM waybill_subscription_mark AS mark
     WHERE mark.event_table = {event_table} AND mark.event_id = {event_id}) IS NOT NULL)
AND (SELECT 1 FROM waybill_subscription_queue AS listed
     WHERE listed.subscription = {changed_queue} AND listed.event_id = {event_id}) IS NULL
AND (SELECT 1 FROM waybill_subscription AS one
     WHERE one.event_table = {event_table} AND one.catching_up = 1 LIMIT 1) IS NULL

-- name: has_queue_index
SELECT COUNT(*) FROM information_schema.statistics
WHERE table_schema = DATABASE() AND table_name = 'waybill_subscription_queue' AND index_name = 'idx_queue_event'

-- name: unqueued_by_index
(SELECT 1 FROM waybill_subscription_held AS held STRAIGHT_JOIN waybill_subscription AS one
 WHERE held.event_id = {event_id} AND one.id = held.subscription AND one.event_table = {event_table} LIMIT 1) IS NULL
AND (SELECT 1 FROM waybill_subscription_queue AS queue STRAIGHT_JOIN waybill_subscription AS one
     WHERE queue.event_id = {event_id} AND one.id = queue.subscription AND one.event_table = {event_table}
     LIMIT 1) IS NULL

-- name: unqueued
-- For a store whose queues `waybill init` has not given their index by event yet. Each that is not empty is asked.
(SELECT 1 FROM waybill_subscription_held AS held STRAIGHT_JOIN waybill_subscription AS one
 WHERE held.event_id = {event_id} AND one.id = held.subscription AND one.event_table = {event_table} LIMIT 1) IS NULL
AND (SELECT 1 FROM (SELECT subscription FROM waybill_subscription_queue GROUP BY subscription) AS busy
     STRAIGHT_JOIN waybill_subscription_queue AS queue STRAIGHT_JOIN waybill_subscription AS one
     WHERE queue.subscription = busy.subscription AND queue.event_id = {event_id} AND one.id = queue.subscription
       AND one.event_table = {event_table}
     LIMIT 1) IS NULL
