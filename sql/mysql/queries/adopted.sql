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
    KEY idx_aggregate (aggregate_type, aggregate_id, publish_status)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE={collation};

-- name: adopted_bad_rows
-- ? how many unfinished rows are looked at. What is wrong with them, with how many, and one's key.
SELECT reason, COUNT(*), MIN(shown_key) FROM (
    SELECT COALESCE({never_found}, {flaw}) AS reason, {shown_key} AS shown_key
    FROM {source} AS t LEFT JOIN {delivery} AS d ON {link}
    WHERE ({open} OR {status} IS NULL) AND {not_deleted} AND {filter} AND (d.id IS NULL OR d.publish_status <> 4)
    LIMIT ?) AS unfinished
WHERE reason IS NOT NULL GROUP BY reason ORDER BY reason

-- name: adopted_delete
-- keys…, ? how many.
DELETE FROM {source} WHERE {key_name} IN ({list}) ORDER BY {key_name} LIMIT ?

-- name: adopted_done
-- ? before, ? limit. Delivered, and their rows say so. Also under a clock that was ahead.
SELECT id FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 2 AND (update_time < ? OR update_time > UTC_TIMESTAMP(6) + INTERVAL 1 MINUTE){unowed}
LIMIT ? FOR UPDATE SKIP LOCKED

-- name: adopted_find
SELECT {columns} FROM biz_outbox_event

-- name: adopted_finished
-- ? before, ? limit. The oldest first: those that stay are not walked each time.
SELECT {key_text} FROM {source} AS t{by_key} WHERE {finished_by_key} AND {visible} AND {finished_time} < ?{unowed}
ORDER BY {key} LIMIT ?

-- name: adopted_flawed
-- Rows that this transaction has found unfit to be events.
SELECT id, event_no, event_type, publish_channel, topic, fail_reason FROM {delivery} FORCE INDEX (idx_status_retry_time)
WHERE publish_status = {flawed}

-- name: adopted_give_up
-- ids… Dead without an attempt.
UPDATE {delivery} FORCE INDEX (PRIMARY)
SET publish_status = {to:reject}, next_retry_time = NULL, update_time = UTC_TIMESTAMP(6) WHERE id IN ({list})

-- name: adopted_newest_key
SELECT MAX({key}) FROM {source} AS t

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

-- name: adopted_register
-- ? limit. Rows of an adopted table that wait for delivery and were not seen yet. Another relay may see them, too.
-- IGNORE: to try whether bytes are text gives a warning, which must not end the statement; {flaw} judges.
INSERT IGNORE INTO {delivery} ({key_column}, {registered_columns})
SELECT {kept_key}, {registered_values}
FROM {source} AS t{by_status} LEFT JOIN {delivery} AS d ON {link}
WHERE {open} AND {visible} AND d.id IS NULL
ORDER BY {order} LIMIT ?
ON DUPLICATE KEY UPDATE event_version = {delivery}.event_version

-- name: adopted_register_behind
-- ? behind this key, ? limit.
-- IGNORE: to try whether bytes are text gives a warning, which must not end the statement; {flaw} judges.
INSERT IGNORE INTO {delivery} ({key_column}, {registered_columns})
SELECT {kept_key}, {registered_values}
FROM {source} AS t{by_key} LEFT JOIN {delivery} AS d ON {link}
WHERE {key} > ? AND {open_by_key} AND {visible} AND d.id IS NULL
ORDER BY {order} LIMIT ?
ON DUPLICATE KEY UPDATE event_version = {delivery}.event_version

-- name: adopted_show
-- ids… The table's rows say what became of their events, unless somebody has finished them by hand.
-- STRAIGHT_JOIN: else MariaDB scans a small table, and waits for every row of it that somebody has locked.
UPDATE {delivery} AS d FORCE INDEX (PRIMARY) STRAIGHT_JOIN {source} AS t{by_key} ON {link}
SET {assignments}
WHERE d.id IN ({list}) AND {live}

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

-- name: adopted_unmarked
-- ? event table, ? limit. Unfinished rows that were not offered to the subscriptions, where the key is the id.
SELECT {kept_key} FROM {source} AS t{by_status}
WHERE {open} AND {visible} AND {has_key}
  AND (SELECT 1 FROM waybill_subscription_mark AS mark
       WHERE mark.event_table = ? AND mark.event_id = {kept_key}) IS NULL
ORDER BY 1 LIMIT ?

-- name: adopted_unknown_status
SELECT CAST({status} AS CHAR) FROM {source} AS t WHERE NOT ({known}) LIMIT 1
