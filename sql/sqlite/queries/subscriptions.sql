-- Subscriptions: the rows behind ISubscriptionTables (core/include/waybill/subscription_tables.hpp). Times are
-- microseconds since 1970; {onwards} and {direction} are `>=` and ASC, or `<=` and DESC.

-- name: create_subscription_tables
-- No migration: a store without them is current, and gets them from `init` or with its first subscription.
-- event_table is empty for biz_outbox_event, else a table of the user's. A queue whose number is 0 or negative belongs
-- to no subscription: it lists the changed events of one table. The marks of a table whose name is a quote and a
-- subscription's id are the pages of that one's history of attempts.
CREATE TABLE IF NOT EXISTS waybill_subscription (
    id          INTEGER PRIMARY KEY AUTOINCREMENT,
    event_table TEXT    NOT NULL,
    name        TEXT    NOT NULL,
    catching_up INTEGER NOT NULL,
    state       TEXT    NOT NULL,
    definition  TEXT    NOT NULL
);

CREATE TABLE IF NOT EXISTS waybill_subscription_mark (
    event_table TEXT    NOT NULL,
    event_id    INTEGER NOT NULL,
    takers      TEXT    NOT NULL,
    PRIMARY KEY (event_table, event_id)
) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS waybill_subscription_queue (
    subscription INTEGER NOT NULL,
    event_id     INTEGER NOT NULL,
    queued       INTEGER NOT NULL,
    PRIMARY KEY (subscription, event_id)
) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS waybill_subscription_held (
    subscription INTEGER NOT NULL,
    event_id     INTEGER NOT NULL,
    aggregate    INTEGER NOT NULL,
    due          INTEGER NOT NULL,
    dead         INTEGER NOT NULL,
    attempts     INTEGER NOT NULL,
    queued       INTEGER NOT NULL,
    changed      INTEGER NOT NULL,
    reason       TEXT    NOT NULL,
    PRIMARY KEY (event_id, subscription)
) WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS idx_held_event ON waybill_subscription_held (subscription, event_id);
CREATE INDEX IF NOT EXISTS idx_held_due ON waybill_subscription_held (subscription, due, event_id);
CREATE INDEX IF NOT EXISTS idx_held_aggregate ON waybill_subscription_held (subscription, aggregate, dead, event_id);

-- name: subscription_insert
INSERT INTO waybill_subscription (event_table, name, definition, state, catching_up) VALUES (?, ?, ?, '', 0)

-- name: subscription_next_times
SELECT id, coalesce((SELECT 0 FROM waybill_subscription_queue WHERE subscription = one.id),
                    (SELECT min(due) FROM waybill_subscription_held WHERE subscription = one.id))
FROM waybill_subscription AS one

-- name: subscription_oldest_times
SELECT subscription, MIN(queued) FROM waybill_subscription_queue GROUP BY subscription
UNION ALL
SELECT subscription, MIN(queued) FROM waybill_subscription_held GROUP BY subscription

-- name: event_ids
-- ? from this id, ? limit.
SELECT id FROM biz_outbox_event WHERE id {onwards} ? ORDER BY id {direction} LIMIT ?

-- name: unmarked_ids
-- ? from this id, ? to that one, ? event table, ? now, ? limit.
SELECT id FROM biz_outbox_event
WHERE id >= ? AND id <= ?
  AND (SELECT 1 FROM waybill_subscription_mark WHERE event_table = ? AND event_id = id) IS NULL
  AND ({scheduled} AND next_retry_time > ?) IS NOT TRUE
ORDER BY id LIMIT ?

-- name: pending_marks
-- ? event table, ? the time of {due}, ? from this id, ? limit. Pending events, each with the start of its mark.
SELECT id, (SELECT substr(takers, 1, 9) FROM waybill_subscription_mark WHERE event_table = ? AND event_id = id),
       event_no, aggregate_id, event_type, create_time, next_retry_time
FROM biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time {due} AND id >= ?
ORDER BY {order} LIMIT ?

-- name: pending_marks_before
-- ? event table, ? ? aggregate, ? from this id backwards, ? limit. The same within one aggregate, of all that is
-- unfinished: the index has those in one order.
SELECT id, (SELECT substr(takers, 1, 9) FROM waybill_subscription_mark WHERE event_table = ? AND event_id = id),
       event_no, aggregate_id, event_type, create_time, next_retry_time
FROM biz_outbox_event INDEXED BY idx_outbox_order
WHERE aggregate_type = ? AND aggregate_id = ? AND publish_status <> 2 AND publish_status <> 4 AND deleted = 0
  AND id <= ?
ORDER BY id DESC LIMIT ?

-- name: pending_aggregates
-- ?1 up to this id, ?2 limit of each part, ?3 up to this due time. Events with a due time are indexed by it, so their
-- ids are not bounded.
SELECT * FROM (SELECT id, aggregate_id FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time IS NULL AND id <= ?1 LIMIT ?2)
UNION ALL
SELECT * FROM (SELECT id, aggregate_id FROM biz_outbox_event INDEXED BY idx_outbox_new
               WHERE publish_status = 0 AND deleted = 0 AND next_retry_time <= ?3 LIMIT ?2)

-- name: marks_among
-- ? event table, ids.
SELECT event_id, takers FROM waybill_subscription_mark
WHERE event_table = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: marks_walk
-- ? event table, ? from this id, ? limit.
SELECT event_id FROM waybill_subscription_mark
WHERE event_table = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: marks_put
REPLACE INTO waybill_subscription_mark (event_table, event_id, takers) VALUES {rows}

-- name: marks_erase
DELETE FROM waybill_subscription_mark WHERE event_table = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: queue_walk
-- ? subscription, ? from this id, ? limit.
SELECT event_id, queued FROM waybill_subscription_queue
WHERE subscription = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: queue_among
SELECT event_id FROM waybill_subscription_queue
WHERE subscription = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: queue_put
INSERT OR IGNORE INTO waybill_subscription_queue (subscription, event_id, queued) VALUES {rows}

-- name: queue_erase
DELETE FROM waybill_subscription_queue WHERE subscription = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: count_lost
-- ?1 ids of biz_outbox_event as JSON. Counts their queued deliveries in the state of each subscription.
UPDATE waybill_subscription
SET state = iif(json_valid(state),
                json_set(state, '$.lost', coalesce(json_extract(state, '$.lost'), 0) + gone.deliveries), state)
FROM (SELECT subscription, count(*) AS deliveries FROM waybill_subscription_queue
      WHERE subscription IN (SELECT id FROM waybill_subscription WHERE event_table = '')
        AND event_id IN (SELECT value FROM json_each(?1))
      GROUP BY subscription) AS gone
WHERE id = gone.subscription

-- name: drop_queued
-- ?1 ids of biz_outbox_event as JSON. Removes them from the queues, and from the list of changed events.
DELETE FROM waybill_subscription_queue
WHERE subscription IN (SELECT id FROM waybill_subscription WHERE event_table = '' UNION ALL SELECT 0)
  AND event_id IN (SELECT value FROM json_each(?1))

-- name: held_walk
-- ? subscription, ? from this id, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held INDEXED BY idx_held_event
WHERE subscription = ? AND event_id {onwards} ? ORDER BY event_id {direction} LIMIT ?

-- name: held_among
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held INDEXED BY idx_held_event
WHERE subscription = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: held_by_time
-- ? subscription, ? due before, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held INDEXED BY idx_held_due
WHERE subscription = ? AND due < ? ORDER BY due, event_id LIMIT ?

-- name: held_of
-- ? subscription, ? aggregate, ? dead, ? limit.
SELECT event_id, aggregate, due, dead, attempts, reason, queued, changed
FROM waybill_subscription_held INDEXED BY idx_held_aggregate
WHERE subscription = ? AND aggregate = ? AND dead = ? ORDER BY event_id LIMIT ?

-- name: held_aggregates
-- ? subscription, aggregates. It does not walk their rows.
SELECT value FROM json_each(?2)
WHERE EXISTS (SELECT 1 FROM waybill_subscription_held INDEXED BY idx_held_aggregate
              WHERE subscription = ?1 AND aggregate = value)

-- name: held_put
REPLACE INTO waybill_subscription_held (subscription, event_id, aggregate, due, dead, attempts, reason, queued, changed)
VALUES {rows}

-- name: held_erase
DELETE FROM waybill_subscription_held WHERE subscription = ? AND event_id IN (SELECT value FROM json_each(?))

-- name: held_free
-- ? now, ? subscription, ? now, ? never.
UPDATE waybill_subscription_held SET due = ?
WHERE subscription = ? AND due > ? AND (due = ? OR (due = queued AND aggregate >= 0)) AND dead = 0

-- name: unowed
-- With `unqueued`, the condition that no subscription needs the event any more.
({event_deleted} <> 0
 OR (SELECT 1 FROM waybill_subscription_mark AS mark
     WHERE mark.event_table = {event_table} AND mark.event_id = {event_id}) IS NOT NULL)
AND (SELECT 1 FROM waybill_subscription_queue AS listed
     WHERE listed.subscription = {changed_queue} AND listed.event_id = {event_id}) IS NULL
AND (SELECT 1 FROM waybill_subscription AS one
     WHERE one.event_table = {event_table} AND one.catching_up = 1 LIMIT 1) IS NULL

-- name: unqueued
-- Each queue that is not empty is asked. That takes no round trip here, and an index would add writes to each delivery.
(SELECT 1 FROM waybill_subscription_held AS held CROSS JOIN waybill_subscription AS one
 WHERE held.event_id = {event_id} AND one.id = held.subscription AND one.event_table = {event_table} LIMIT 1) IS NULL
AND (SELECT 1 FROM waybill_subscription_queue AS queue
     WHERE queue.event_id = {event_id} AND queue.subscription IN (
         SELECT one.id FROM waybill_subscription AS one
         WHERE one.event_table = {event_table}
           AND EXISTS (SELECT 1 FROM waybill_subscription_queue AS first WHERE first.subscription = one.id))) IS NULL
