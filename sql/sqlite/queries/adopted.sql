-- A table of the user's, and the table beside it that holds the state of its deliveries.

-- name: create_delivery_table
-- The delivery of an adopted table's events: what biz_outbox_event says of one, but for what the table itself holds.
CREATE TABLE IF NOT EXISTS {delivery} (
    id                INTEGER PRIMARY KEY AUTOINCREMENT,
    {key_definition}event_no          TEXT    NOT NULL,
    aggregate_type    TEXT    NOT NULL,
    aggregate_id      TEXT    NOT NULL,
    event_type        TEXT    NOT NULL,
    event_version     INTEGER NOT NULL,
    event_source      TEXT    NOT NULL,
    publish_channel   TEXT    NOT NULL,
    topic             TEXT,
    routing_key       TEXT,
    publish_status    INTEGER NOT NULL,
    retry_count       INTEGER NOT NULL,
    max_retry_count   INTEGER NOT NULL,
    next_retry_time   INTEGER,
    locked_by         TEXT,
    lock_until        INTEGER,
    last_publish_time INTEGER,
    published_time    INTEGER,
    fail_reason       TEXT,
    trace_id          TEXT,
    remark            TEXT,
    version           INTEGER NOT NULL,
    deleted           INTEGER NOT NULL DEFAULT 0,
    create_time       INTEGER NOT NULL,
    update_time       INTEGER NOT NULL{key_constraint}
);

CREATE INDEX IF NOT EXISTS {index}_new ON {delivery} (publish_status, deleted, next_retry_time)
    WHERE publish_status = 0 AND deleted = 0;
CREATE INDEX IF NOT EXISTS {index}_lease ON {delivery} (publish_status, deleted, lock_until)
    WHERE publish_status = 1 AND deleted = 0;
CREATE INDEX IF NOT EXISTS {index}_failed ON {delivery} (publish_status, deleted, next_retry_time)
    WHERE publish_status = 3 AND deleted = 0;
CREATE INDEX IF NOT EXISTS {index}_aside ON {delivery} (publish_status, deleted)
    WHERE publish_status = 4 OR deleted <> 0;
CREATE INDEX IF NOT EXISTS {done_index} ON {delivery} (publish_status)
    WHERE publish_status = 2;

-- name: adopted_bad_rows
-- ? how many unfinished rows are looked at. What is wrong with them, with how many, and one's key.
SELECT reason, COUNT(*), MIN(shown_key) FROM (
    SELECT COALESCE({never_found}, {flaw}) AS reason, {shown_key} AS shown_key
    FROM {source} AS t LEFT JOIN {delivery} AS d ON {link}
    WHERE ({open}{or_unset}) AND {not_deleted} AND {filter} AND (d.id IS NULL OR d.publish_status <> 4)
    LIMIT ?) AS unfinished
WHERE reason IS NOT NULL GROUP BY reason ORDER BY reason

-- name: adopted_changed
-- ? from this due time, ? to that one, ? limit. Scheduled events, each with the RowChange that {change} finds.
SELECT id, row_change FROM (
    SELECT d.id AS id, {change} AS row_change FROM {delivery} AS d
    WHERE d.publish_status = 0 AND d.deleted = 0 AND d.next_retry_time BETWEEN ? AND ? AND {awaits}) AS waiting
WHERE row_change > 0 LIMIT ?

-- name: adopted_done
-- ?1 before, ?2 limit. Delivered, and their rows say so. Also under a clock that was ahead.
SELECT id FROM {delivery} INDEXED BY {done_index}
WHERE publish_status = 2 AND update_time NOT BETWEEN ?1 AND ?1 + 60000000{unowed} ORDER BY id LIMIT ?2

-- name: adopted_finished
-- ?1 before, ?2 limit. The oldest first: those that stay are not walked each time.
SELECT {key_text} FROM {source} AS t{by_key}
WHERE {finished_by_key} AND {visible} AND {finished_time} < ?1 AND {has_key}{unowed}
ORDER BY {key} LIMIT ?2

-- name: adopted_flawed
-- Rows that this transaction has found unfit to be events.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery}
WHERE publish_status = {flawed} AND deleted = 0 AND lock_until IS NULL

-- name: adopted_give_up
-- ?1 now, ?2 ids as JSON. Dead without an attempt.
UPDATE {delivery} SET publish_status = {to:reject}, next_retry_time = NULL, update_time = ?1
WHERE id IN (SELECT value FROM json_each(?2))

-- name: adopted_given_back
-- Rows that another sender had in progress, and has finished or given back before its lease ran out.
SELECT d.id FROM {delivery} AS d LEFT JOIN {source} AS t ON {link} AND {left}
WHERE d.publish_status = 1 AND d.deleted = 0 AND d.locked_by = {other_sender} AND {key} IS NULL

-- name: adopted_given_up
-- ? id.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery} WHERE id = ? AND publish_status = 3

-- name: adopted_highest_id
SELECT MAX(id) FROM {delivery}

-- name: adopted_known_key
-- ? up to this key. The highest row that is finished or registered.
SELECT {key} FROM {source} AS t{by_key} LEFT JOIN {delivery} AS d ON {link} AND {current}
WHERE {key} <= ? AND {visible} AND ({finished_by_key} OR d.id IS NOT NULL) ORDER BY {key} DESC LIMIT 1

-- name: adopted_newest_key
SELECT coalesce(max({key}), 0) FROM {source} AS t WHERE {has_key}

-- name: adopted_newest_registered
-- ? up to this key.
SELECT {key}, {fingerprint} FROM {delivery} AS d CROSS JOIN {source} AS t ON {link}
WHERE d.{key_column} <= ? ORDER BY d.{key_column} DESC LIMIT 1

-- name: adopted_oldest
-- Where rows have no id yet, only their times say which is the oldest.
SELECT MIN(create_time) FROM biz_outbox_event WHERE publish_status = 0 AND next_retry_time IS NULL

-- name: adopted_pending_key
-- ? behind this key, ? how many pending rows are passed.
SELECT {key} FROM {source} AS t{by_status} WHERE {pending} AND {visible} AND {has_key} AND {key} > ?
ORDER BY {key} LIMIT 1 OFFSET ?

-- name: adopted_refresh
-- ?1 ids as JSON. Failed events say what their rows say now.
UPDATE {delivery} AS d
SET {refreshed}, fail_reason = COALESCE({flaw}, d.fail_reason),
    publish_status = CASE WHEN {flaw} IS NULL THEN 3 ELSE {flawed} END
FROM {source} AS t
WHERE {link} AND d.id IN (SELECT value FROM json_each(?1)) AND d.publish_status = 3

-- name: adopted_refuse
-- ?1 now, ?2 reason, ?3 id. The event is dead, unless it was cancelled.
UPDATE {delivery}
SET publish_status = CASE WHEN publish_status = 4 THEN 4 ELSE 3 END, next_retry_time = NULL, published_time = NULL,
    locked_by = NULL, lock_until = NULL, update_time = ?1, fail_reason = ?2
WHERE id = ?3

-- name: adopted_register
-- ?1 now, ?2 lease, the place of {up_to}, ? limit. Unfinished rows that were not seen yet. One that another sender has
-- left in progress is given a lease, and is taken over when that runs out.
INSERT INTO {delivery} ({key_column}, lock_until, {registered_columns})
SELECT {kept_key}, CASE WHEN {left} THEN ?1 + ?2 END, {registered_values}
FROM {source} AS t{by_status} LEFT JOIN {delivery} AS d ON {link}{generations}
WHERE {live} AND {visible} AND d.id IS NULL AND {has_key}{up_to}
ORDER BY {order} LIMIT ?

-- name: adopted_register_behind
-- ?1 now, ?2 lease, ?3 behind this key, ?4 limit.
INSERT INTO {delivery} ({key_column}, lock_until, {registered_columns})
SELECT {kept_key}, CASE WHEN {left} THEN ?1 + ?2 END, {registered_values}
FROM {source} AS t{by_key} LEFT JOIN {delivery} AS d ON {link}{generations}
WHERE {key} > ?3 AND {live_by_key} AND {visible} AND d.id IS NULL AND {has_key}
ORDER BY {order} LIMIT ?4

-- name: adopted_replaced
-- The place of {up_to}, ? limit. Events whose key belongs to another row by now, or whose row was set to pending after
-- their success.
SELECT d.id FROM {source} AS t{by_status} CROSS JOIN {delivery} AS d ON {link}
WHERE {live} AND {visible} AND d.publish_status <> 1 AND NOT ({current}){up_to} LIMIT ?

-- name: adopted_reread
-- ?1 ids as JSON. Scheduled events say what their rows say now.
UPDATE {delivery} AS d SET {reread} FROM {source} AS t
WHERE {link} AND d.id IN (SELECT value FROM json_each(?1)) AND {awaits}

-- name: adopted_show
-- ?1 ids as JSON. The table's rows say what became of their events, unless they were finished by hand or replaced.
UPDATE {source} AS t SET {assignments}
FROM {delivery} AS d
WHERE {link} AND d.id IN (SELECT value FROM json_each(?1)) AND {live} AND {same}

-- name: adopted_stale
-- ?1 limit. Waiting or given up, and their rows are gone, withdrawn or finished by hand; or given up, and set to
-- pending again. New events are not among them: the next claim looks at their rows. One index a branch.
SELECT d.id FROM {delivery} AS d LEFT JOIN {source} AS t ON {link}
WHERE ((d.publish_status = 0 AND d.deleted = 0 AND d.next_retry_time > 0)
       OR (d.publish_status = 3 AND d.deleted = 0)
       OR d.publish_status = 4)
  AND ({key} IS NULL OR NOT ({live}) OR ({visible}) IS NOT TRUE
       OR (({again}) AND (d.publish_status = 4
                          OR (d.publish_status = 3
                              AND (d.retry_count >= d.max_retry_count OR d.next_retry_time IS NULL))))){unowed}
LIMIT ?1

-- name: adopted_state
-- ? id. A number for each state that a row can be told of.
SELECT 2 * publish_status + (next_retry_time IS NULL) FROM {delivery} WHERE id = ?

-- name: adopted_still_pending
-- ? id.
SELECT 1 FROM {delivery} AS d CROSS JOIN {source} AS t ON {link} WHERE d.id = ? AND {pending}

-- name: adopted_unknown_key
-- ? behind this key, ? up to that one. The lowest row that is neither finished nor registered.
SELECT MIN({key}) FROM {source} AS t{by_status} LEFT JOIN {delivery} AS d ON {link} AND {current}
WHERE {key} > ? AND {key} <= ? AND {live} AND {visible} AND d.id IS NULL

-- name: adopted_unknown_status
SELECT {status} FROM {source} AS t WHERE NOT ({known}) LIMIT 1

-- name: adopted_unmarked
-- ? event table, ? limit. Unfinished rows that were not offered to the subscriptions, where the key is the id.
-- Scheduled ones are found by their times.
SELECT {kept_key} FROM {source} AS t{by_status}
WHERE {open} AND {visible} AND {has_key}
  AND (SELECT 1 FROM waybill_subscription_mark AS mark
       WHERE mark.event_table = ? AND mark.event_id = {kept_key}) IS NULL
  AND (SELECT 1 FROM {delivery} AS d WHERE {link} AND {scheduled}) IS NULL
ORDER BY 1 LIMIT ?

-- name: adopted_unshown
-- ?1 ids as JSON. Successes that their rows do not show.
SELECT d.id FROM {delivery} AS d CROSS JOIN {source} AS t ON {link}
WHERE d.id IN (SELECT value FROM json_each(?1)) AND d.publish_status = 2 AND {live} AND {same}
