-- Claims. The statements that MySQL has as well take the same parameters; sql/mysql/queries describes them.
-- $new_floor and $open_floor are hints where new or unsettled events begin: see postgres_floors.hpp. They may bound a
-- search for candidates, but never a check of order, since a writer can commit an id of its own below them.

-- name: look_new
SELECT {lean} FROM biz_outbox_event WHERE {is_new} AND id + 0 BETWEEN GREATEST(?, $new_floor) AND ?
ORDER BY id + 0 LIMIT ?

-- name: look_scheduled
SELECT {lean} FROM biz_outbox_event
WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time <= $now AND {since}(next_retry_time > ? OR id > ?)
ORDER BY {order} LIMIT ?

-- name: look_retries
SELECT {lean} FROM biz_outbox_event
WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time <= $now AND retry_count < max_retry_count
  AND {since}(next_retry_time > ? OR id > ?)
ORDER BY {order} LIMIT ?

-- name: unsettled
SELECT aggregate_id, id, {hold}, {order_time} FROM biz_outbox_event
WHERE {is_unsettled} AND aggregate_type = ? AND aggregate_id IN ({list}) AND id + 0 <= ? AND (? = 1 OR NOT {dead})
LIMIT ?

-- name: first_unsettled
-- The index has all statuses in one order, so one part does.
SELECT id, {hold} FROM biz_outbox_event
WHERE {is_unsettled} AND aggregate_type = ? AND aggregate_id = ? AND aggregate_id COLLATE "C" = ? AND id + 0 <= ?
  AND (? = 1 OR NOT {dead}) AND {holds}
ORDER BY id + 0 LIMIT ?

-- name: unsettled_rows
SELECT id, {hold} FROM biz_outbox_event
WHERE id IN ({list}) AND publish_status IN (0, 1, 3) AND deleted + 0 = 0 AND (? = 1 OR NOT {dead}) AND {holds}

-- name: holding_by_state
-- $3 means nothing here, but a statement must use each of its parameters.
(SELECT id, aggregate_type, aggregate_id, NULL::integer, create_time FROM biz_outbox_event WHERE {is_new}
 ORDER BY id + 0 LIMIT $1)
UNION ALL
(SELECT id, aggregate_type, aggregate_id, CASE WHEN $2 = 1 OR NOT {dead} THEN {hold} ELSE 0 END, {order_time} FROM (
    SELECT * FROM biz_outbox_event WHERE {is_leased}
    UNION ALL
    SELECT * FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time <= {horizon}
    UNION ALL
    SELECT * FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3 AND $3 >= 0
 ) AS others LIMIT $4)

-- name: leased_after
SELECT id, aggregate_type, aggregate_id FROM biz_outbox_event WHERE {is_leased} AND id + 0 > ?

-- name: aggregates_of
SELECT id, aggregate_type, aggregate_id FROM biz_outbox_event WHERE id IN ({list})

-- name: aggregate_run
SELECT {lean} FROM (
    SELECT {lean}, next_retry_time AS due FROM biz_outbox_event
    WHERE {is_unsettled} AND aggregate_type = ? AND aggregate_id = ?
      AND id + 0 BETWEEN GREATEST(?, $open_floor) AND ? AND publish_status = 0 AND {holds}
    ORDER BY id + 0 LIMIT ?) AS front
WHERE COALESCE(due <= $now, true) ORDER BY id

-- name: lock_rows
-- FOR UPDATE would also skip a row whose foreign key another transaction is checking.
SELECT {columns}, $now FROM biz_outbox_event
WHERE id IN ({list}) AND {from:claim} AND deleted + 0 = 0 AND NOT {dead} AND COALESCE(next_retry_time <= $now, true)
ORDER BY id LIMIT ? FOR NO KEY UPDATE SKIP LOCKED

-- name: claim_rows
UPDATE biz_outbox_event
SET publish_status = {to:claim}, locked_by = ?, lock_until = ?, last_publish_time = ?, update_time = ?, {counted_claim}
WHERE id IN ({list}) AND {from:claim}

-- name: claim_new
-- $1 limit, $2 bytes, $3 owner, $4 lease in microseconds, $5 whether order counts, $6 and $7 names of notes. It claims
-- the first new events if nothing calls for the passes of a claim, and otherwise none. Behind the events' columns
-- stand whether that was so, and the next due time. Without events there is one row for these two.
WITH calm AS (
    SELECT NOT EXISTS (SELECT FROM waybill_note WHERE name IN ($6, $7) AND value <> '')
           AND COALESCE(due > $now, true) AS yes, due
    FROM (SELECT LEAST(({scheduled_times} ORDER BY 1 LIMIT 1), ({retry_times} ORDER BY 1 LIMIT 1)) AS due
          OFFSET 0) AS waiting),
got AS MATERIALIZED (
    SELECT id, event_no, aggregate_type, aggregate_id, event_payload, event_headers FROM biz_outbox_event
    WHERE {is_new} AND id + 0 >= $new_floor AND (SELECT yes FROM calm)
    ORDER BY id + 0 LIMIT $1 FOR NO KEY UPDATE SKIP LOCKED),
plain AS MATERIALIZED (
    SELECT yes
       AND (SELECT COALESCE(SUM(octet_length(event_payload::text) + COALESCE(octet_length(event_headers::text), 0)), 0)
            FROM got) < $2
       AND NOT EXISTS (SELECT FROM biz_outbox_event_archive WHERE event_no = ANY (ARRAY(SELECT event_no FROM got)))
       AND ($5 = 0 OR NOT EXISTS (
           SELECT FROM got GROUP BY aggregate_type, aggregate_id
           HAVING (SELECT true FROM biz_outbox_event AS e
                   WHERE {is_unsettled} AND (e.aggregate_type, e.aggregate_id) = (got.aggregate_type, got.aggregate_id)
                     AND e.id + 0 <= MAX(got.id) OFFSET COUNT(got.id) LIMIT 1))) AS yes, due
    FROM calm),
taken AS (
    UPDATE biz_outbox_event
    SET publish_status = {to:claim}, locked_by = $3, lock_until = $now + $4 * INTERVAL '1 microsecond',
        last_publish_time = $now, update_time = $now, {counted_claim}
    WHERE id = ANY (ARRAY(SELECT id FROM got WHERE (SELECT yes FROM plain))) AND {from:claim} RETURNING {columns})
SELECT taken.*, yes, due FROM plain LEFT JOIN taken ON true

-- name: claimed_since
-- ? owner, ? time. It finds the events of a claim_new whose answer was lost.
SELECT {columns} FROM biz_outbox_event WHERE {is_leased} AND locked_by = ? AND last_publish_time > ? ORDER BY id + 0

-- name: floor_facts
-- $1 from this id, $2 whether it is a sweep. The first id that is new or leased, the first that waits, the lowest
-- (only in a sweep) and highest id, and the transactions that write to the table. No index has the waiting events by
-- id, so $1 stands for the first of them, unless a sweep finds them to be few.
-- MIN and MAX would not do for the ends of an index: in a plan made for an empty table they read all of it.
SELECT LEAST((SELECT id FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $1 ORDER BY id + 0 LIMIT 1),
             (SELECT id FROM biz_outbox_event WHERE {is_leased} AND id + 0 >= $1 ORDER BY id + 0 LIMIT 1)),
       CASE WHEN $2 = 1 THEN (SELECT CASE COUNT(*) WHEN 100 THEN $1 ELSE MIN(id) END
                              FROM (SELECT id FROM biz_outbox_event WHERE {is_waiting} LIMIT 100) AS some_waiting)
            ELSE (SELECT $1 FROM biz_outbox_event WHERE {is_waiting} LIMIT 1) END,
       CASE WHEN $2 = 1 THEN (SELECT id FROM biz_outbox_event ORDER BY id LIMIT 1) END,
       (SELECT id FROM biz_outbox_event WHERE id >= $1 ORDER BY id DESC LIMIT 1),
       (SELECT string_agg(DISTINCT virtualtransaction, ' ') FROM pg_locks
        WHERE mode = 'RowExclusiveLock' AND relation IN (
            'biz_outbox_event'::regclass, (SELECT pg_get_serial_sequence('biz_outbox_event', 'id')::regclass)))

-- name: index_front
(SELECT 0, NULL::boolean, id, 0 FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $new_floor ORDER BY id + 0 LIMIT $1)
UNION ALL
(SELECT 0, next_retry_time <= $now, id, 0 FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0
 ORDER BY next_retry_time LIMIT $1)
UNION ALL
(SELECT 3, NULL, id, 0 FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NULL
 ORDER BY next_retry_time, id LIMIT $2)
UNION ALL
(SELECT 3, next_retry_time <= $now, id, 0 FROM biz_outbox_event
 WHERE {is_waiting} AND publish_status + 0 = 3 AND next_retry_time IS NOT NULL ORDER BY next_retry_time LIMIT $2)

-- name: last_due
(SELECT id FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $new_floor ORDER BY id + 0 DESC LIMIT $1)
UNION ALL
(SELECT id FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0 AND next_retry_time <= $now
 ORDER BY next_retry_time DESC LIMIT $1)

-- name: claimable_counts
-- Each status has a count of its own, since the planner leaves an IN out of the index's condition, and walks all of it.
SELECT (SELECT COUNT(*) FROM (SELECT FROM biz_outbox_event WHERE {is_new} AND id + 0 >= $new_floor LIMIT 200) AS n),
       (SELECT COUNT(*) FROM (SELECT FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 0
                              AND next_retry_time BETWEEN $1 AND $now LIMIT 200) AS scheduled),
       (SELECT COUNT(*) FROM (SELECT FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3
                              AND next_retry_time BETWEEN $1 AND $now LIMIT 200) AS retries),
       (SELECT COUNT(*) FROM (SELECT FROM biz_outbox_event WHERE {is_waiting} AND publish_status + 0 = 3
                              AND next_retry_time IS NULL LIMIT 200) AS dead)

-- name: next_due
SELECT LEAST(({scheduled_times} AND next_retry_time > $now ORDER BY 1 LIMIT 1),
             ({retry_times} AND next_retry_time > $now ORDER BY 1 LIMIT 1))

-- name: wake_trigger
-- ? table. Its oid, if writers to it notify.
SELECT tgrelid::bigint FROM pg_trigger
WHERE tgrelid = to_regclass(quote_ident(?)) AND tgname = 'waybill_notify' AND tgenabled <> 'D'
  AND current_setting('max_prepared_transactions') = '0' AND NOT pg_is_in_recovery()

-- name: take_wake_lock
-- $1 the table's oid. 2: writers notify from now on. 1: they do so for another relay. 0: one that did not is open.
SELECT CASE WHEN pg_try_advisory_lock({wake_lock}, $1::oid::integer) THEN 2
            WHEN pg_try_advisory_xact_lock_shared({wake_lock}, $1::oid::integer) THEN 0 ELSE 1 END
