-- A table of the user's, and the table beside it that holds the state of its deliveries.

-- name: create_delivery_table
-- The delivery of an adopted table's events: what biz_outbox_event says of one, but for what the table itself holds.
CREATE TABLE IF NOT EXISTS {delivery} (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    {key_definition}event_no VARCHAR(255) COLLATE {exact} NOT NULL,
    aggregate_type VARCHAR(255) COLLATE {exact} NOT NULL,
    aggregate_id VARCHAR(255) COLLATE {exact} NOT NULL,
    event_type VARCHAR(255) COLLATE {exact} NOT NULL,
    event_version INT NOT NULL,
    event_source VARCHAR(255) NOT NULL,
    publish_channel VARCHAR(255) COLLATE {exact} NOT NULL,
    topic VARCHAR(255) COLLATE {exact} DEFAULT NULL,
    routing_key VARCHAR(255) DEFAULT NULL,
    publish_status TINYINT NOT NULL,
    retry_count INT NOT NULL,
    max_retry_count INT NOT NULL,
    next_retry_time DATETIME(6) DEFAULT NULL,
    locked_by VARCHAR(128) COLLATE {exact} DEFAULT NULL,
    lock_until DATETIME(6) DEFAULT NULL,
    last_publish_time DATETIME(6) DEFAULT NULL,
    published_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(255) COLLATE {exact} DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL,
    deleted TINYINT NOT NULL DEFAULT 0,
    create_time DATETIME(6) NOT NULL,
    update_time DATETIME(6) NOT NULL,
    PRIMARY KEY (id),
    KEY idx_status_retry_time (publish_status, next_retry_time),
    KEY idx_aggregate (aggregate_type, aggregate_id, publish_status){key_constraint}
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE={collation};

-- name: adopted_bad_rows
-- ? how many unfinished rows are looked at. What is wrong with them, with how many, and one's key.
SELECT reason, COUNT(*), MIN(shown_key) FROM (
    SELECT COALESCE({never_found}, {flaw}) AS reason, {shown_key} AS shown_key
    FROM {source} AS t LEFT JOIN {delivery} AS d ON {link}
    WHERE ({open}{or_unset}) AND {not_deleted} AND {filter} AND (d.id IS NULL OR d.publish_status <> 4)
    LIMIT ?) AS unfinished
WHERE reason IS NOT NULL GROUP BY reason ORDER BY reason

-- name: adopted_delete
-- keys…, ? how many.
DELETE FROM {source} WHERE {key_name} IN ({list}) ORDER BY {key_name} LIMIT ?

-- name: adopted_changed
-- ? from this due time, ? to that one, ? limit. Scheduled events, each with the RowChange that {change} finds.
SELECT id, row_change FROM (
    SELECT d.id AS id, {change} AS row_change FROM {delivery} AS d FORCE INDEX (idx_status_retry_time)
    WHERE d.publish_status = 0 AND d.next_retry_time BETWEEN ? AND ? AND {awaits}) AS waiting
WHERE row_change > 0 LIMIT ?

-- name: adopted_done
-- ? before, ? limit. Delivered, and their rows say so. Also under a clock that was ahead.
SELECT id FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 2 AND (update_time < ? OR update_time > UTC_TIMESTAMP(6) + INTERVAL 1 MINUTE){unowed}
LIMIT ? FOR UPDATE SKIP LOCKED

-- name: adopted_finished
-- ? before, ? limit. The oldest first: those that stay are not walked each time.
SELECT {key_text} FROM {source} AS t{by_key} WHERE {finished_by_key} AND {visible} AND {finished_time} < ?{unowed}
ORDER BY {key} LIMIT ? FOR UPDATE SKIP LOCKED

-- name: adopted_flawed
-- Rows that this transaction has found unfit to be events.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = {flawed}

-- name: adopted_give_up
-- ids… Dead without an attempt.
UPDATE {delivery} FORCE INDEX (PRIMARY)
SET publish_status = {to:reject}, next_retry_time = NULL, update_time = UTC_TIMESTAMP(6) WHERE id IN ({list})

-- name: adopted_given_back
-- Rows that another sender had in progress, and has finished or given back before its lease ran out.
SELECT d.id FROM {delivery} AS d FORCE INDEX (idx_status_retry_time) LEFT JOIN {source} AS t ON {link} AND {left}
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

-- name: adopted_lock_note
SELECT 1 FROM waybill_note WHERE name = ? FOR UPDATE{unless_locked}

-- name: adopted_newest_key
SELECT MAX({key}) FROM {source} AS t

-- name: adopted_newest_registered
-- ? up to this key.
SELECT {key}, {fingerprint} FROM {delivery} AS d STRAIGHT_JOIN {source} AS t{by_key} ON {link}
WHERE d.{key_column} <= ? ORDER BY d.{key_column} DESC LIMIT 1

-- name: change_delivery_key
ALTER TABLE {delivery} MODIFY {column} {type}{collation} NOT NULL

-- name: adopted_oldest
-- Where rows have no id yet, only their times say which is the oldest.
SELECT MIN(create_time) FROM biz_outbox_event WHERE publish_status = 0 AND next_retry_time IS NULL

-- name: adopted_pending_key
-- ? behind this key, ? how many pending rows are passed.
SELECT {key} FROM {source} AS t{by_status} WHERE {pending} AND {visible} AND {has_key} AND {key} > ?
ORDER BY {key} LIMIT 1 OFFSET ?

-- name: adopted_pending_sign
-- What changes when there may be new rows, where keys do not rise. Counted up to 200 only.
SELECT COUNT(*) FROM (SELECT 1 FROM {source} AS t{by_status} WHERE {pending} LIMIT 200) AS waiting

-- name: adopted_refresh
-- ids… Failed events say what their rows say now. IGNORE: as in adopted_register.
-- STRAIGHT_JOIN: as in adopted_show.
UPDATE IGNORE {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
SET {refreshed}, d.fail_reason = COALESCE({flaw}, d.fail_reason),
    d.publish_status = CASE WHEN {flaw} IS NULL THEN 3 ELSE {flawed} END
WHERE d.id IN ({list}) AND d.publish_status = 3

-- name: adopted_refuse
-- ? reason, ? id. The event is dead, unless it was cancelled.
UPDATE {delivery}
SET publish_status = CASE WHEN publish_status = 4 THEN 4 ELSE 3 END, next_retry_time = NULL, published_time = NULL,
    locked_by = NULL, lock_until = NULL, update_time = UTC_TIMESTAMP(6), fail_reason = ?
WHERE id = ?

-- name: adopted_register
-- ? lease in microseconds, the place of {up_to}, ? limit. Unfinished rows that were not seen yet. Another relay may see
-- them, too. One that another sender has left in progress is given a lease, and is taken over when that runs out.
-- IGNORE: to try whether bytes are text gives a warning, which must not end the statement; {flaw} judges.
INSERT IGNORE INTO {delivery} ({key_column}, lock_until, {registered_columns})
SELECT {kept_key}, CASE WHEN {left} THEN UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND END, {registered_values}
FROM {source} AS t{by_status} LEFT JOIN {delivery} AS d ON {link}{generations}
WHERE {live} AND {visible} AND d.id IS NULL{up_to}
ORDER BY {order} LIMIT ?
ON DUPLICATE KEY UPDATE event_version = {delivery}.event_version

-- name: adopted_register_behind
-- ? lease in microseconds, ? behind this key, ? limit.
-- IGNORE: to try whether bytes are text gives a warning, which must not end the statement; {flaw} judges.
INSERT IGNORE INTO {delivery} ({key_column}, lock_until, {registered_columns})
SELECT {kept_key}, CASE WHEN {left} THEN UTC_TIMESTAMP(6) + INTERVAL ? MICROSECOND END, {registered_values}
FROM {source} AS t{by_key} LEFT JOIN {delivery} AS d ON {link}{generations}
WHERE {key} > ? AND {live_by_key} AND {visible} AND d.id IS NULL
ORDER BY {order} LIMIT ?
ON DUPLICATE KEY UPDATE event_version = {delivery}.event_version

-- name: adopted_replaced
-- The place of {up_to}, ? limit. Events whose key belongs to another row by now, or whose row was set to pending after
-- their success.
SELECT d.id FROM {source} AS t{by_status} STRAIGHT_JOIN {delivery} AS d ON {link}
WHERE {live} AND {visible} AND d.publish_status <> 1 AND NOT ({current}){up_to} LIMIT ?

-- name: adopted_reread
-- ids… Scheduled events say what their rows say now. IGNORE and STRAIGHT_JOIN: as in adopted_refresh.
UPDATE IGNORE {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link} SET {reread}
WHERE d.id IN ({list}) AND {awaits}

-- name: adopted_show
-- ids… The table's rows say what became of their events, unless they were finished by hand or replaced.
-- STRAIGHT_JOIN: else MariaDB scans a small table, and waits for every row of it that somebody has locked.
UPDATE {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
SET {assignments}
WHERE d.id IN ({list}) AND {live} AND {same}

-- name: adopted_stale
-- ? limit. Waiting or given up, and their rows are gone, withdrawn or finished by hand; or given up, and set to pending
-- again. New events are not among them: the next claim looks at their rows.
SELECT d.id FROM {delivery} AS d FORCE INDEX (idx_status_retry_time) LEFT JOIN {source} AS t ON {link}
WHERE (d.publish_status IN (3, 4) OR (d.publish_status = 0 AND d.next_retry_time IS NOT NULL))
  AND ({key} IS NULL OR NOT ({live}) OR ({visible}) IS NOT TRUE
       OR (({again}) AND (d.publish_status = 4
                          OR (d.publish_status = 3
                              AND (d.retry_count >= d.max_retry_count OR d.next_retry_time IS NULL))))){unowed}
LIMIT ?

-- name: adopted_state
-- ? id. A number for each state that a row can be told of.
SELECT 2 * publish_status + (next_retry_time IS NULL) FROM {delivery} WHERE id = ?

-- name: adopted_still_pending
-- ? id.
SELECT 1 FROM {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
WHERE d.id = ? AND {pending}

-- name: adopted_table_name
-- ? a table's name in any letter case.
SELECT MIN(table_name) FROM information_schema.tables WHERE table_schema = DATABASE() AND LOWER(table_name) = LOWER(?)

-- name: adopted_unknown_key
-- ? behind this key, ? up to that one. The lowest row that is neither finished nor registered.
SELECT MIN({key}) FROM {source} AS t{by_status} LEFT JOIN {delivery} AS d ON {link} AND {current}
WHERE {key} > ? AND {key} <= ? AND {live} AND {visible} AND d.id IS NULL

-- name: adopted_unknown_status
SELECT CAST({status} AS CHAR) FROM {source} AS t WHERE NOT ({known}) LIMIT 1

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
-- ids… Successes that their rows do not show.
SELECT d.id FROM {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
WHERE d.id IN ({list}) AND d.publish_status = 2 AND {live} AND {same}
