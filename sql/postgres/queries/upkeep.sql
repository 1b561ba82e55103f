-- Retry, cancel, archive, purge and the ages of events. sql/mysql/queries describes the parameters.

-- name: requeue_rows
UPDATE biz_outbox_event SET publish_status = {to:requeue}, retry_count = 0, next_retry_time = $now, update_time = $now,
    last_publish_time = COALESCE(last_publish_time, $now)
WHERE id IN ({list}) AND {from:requeue} AND deleted + 0 = 0

-- name: reschedule_rows
UPDATE biz_outbox_event
SET publish_status = {pending}, retry_count = 0, next_retry_time = $now, update_time = $now,
    last_publish_time = COALESCE(last_publish_time, CASE WHEN NOT {scheduled} THEN CAST($now AS timestamptz) END)
WHERE publish_status + 0 = ? AND id IN ({list}) AND deleted + 0 = 0

-- name: set_due_rows
UPDATE biz_outbox_event SET next_retry_time = ?, update_time = $now
WHERE id IN ({list}) AND publish_status + 0 = {pending} AND deleted + 0 = 0

-- name: cancel_dead
UPDATE biz_outbox_event SET publish_status = {to:cancel}, update_time = $now WHERE id IN ({list}) AND {dead}

-- name: cancel_rows
UPDATE biz_outbox_event SET publish_status = {to:cancel}, fail_reason = ?, {lease_ended}
WHERE id IN ({list}) AND {from:cancel} AND deleted + 0 = 0

-- name: finished
SELECT id FROM biz_outbox_event WHERE publish_status + 0 IN (2, 4) AND update_time < ?{unowed}
ORDER BY id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: referring_keys
-- A partition's key that it has from its table is left out, and so is a table of which the role can't read all rows.
SELECT concat(parent_schema.nspname, '.', parent.relname), concat(child_schema.nspname, '.', child.relname),
    concat('EXISTS (SELECT FROM (SELECT ', renamed, ' FROM "', replace(child_schema.nspname, '"', '""'), '"."',
           replace(child.relname, '"', '""'), '"'),
    concat(') AS referring WHERE ', matched, ')'), confdeltype = 'c'
FROM pg_constraint
JOIN pg_class AS parent ON parent.oid = confrelid
JOIN pg_namespace AS parent_schema ON parent_schema.oid = parent.relnamespace
JOIN pg_class AS child ON child.oid = conrelid
JOIN pg_namespace AS child_schema ON child_schema.oid = child.relnamespace
CROSS JOIN LATERAL (
    SELECT string_agg(concat('"', replace(own.attname, '"', '""'), '" AS waybill_key', place), ', ') AS renamed,
        string_agg(concat('waybill_key', place, ' = "', replace(referred.attname, '"', '""'), '"'), ' AND ') AS matched,
        bool_and(own.attnotnull) AS is_required,
        bool_and(has_column_privilege(conrelid, own.attnum, 'SELECT')) AS is_readable
    FROM generate_subscripts(conkey, 1) AS place
    JOIN pg_attribute AS own ON own.attrelid = conrelid AND own.attnum = conkey[place]
    JOIN pg_attribute AS referred ON referred.attrelid = confrelid AND referred.attnum = confkey[place]) AS key_columns
WHERE contype = 'f' AND conparentid = 0 AND confrelid = to_regclass('"' || replace(?, '.', '"."') || '"')
  AND (confdeltype IN ('a', 'r', 'c') OR confdeltype = 'n' AND is_required)
  AND is_readable AND has_schema_privilege(child_schema.oid, 'USAGE') AND NOT row_security_active(conrelid)
ORDER BY pg_constraint.oid

-- name: archive_copy
INSERT INTO biz_outbox_event_archive ({columns}, archive_time)
SELECT {columns}, $now FROM biz_outbox_event WHERE id IN ({list})

-- name: delete_rows
DELETE FROM biz_outbox_event WHERE id IN ({list})

-- name: old_archived
SELECT id FROM biz_outbox_event_archive WHERE update_time < ?{unowed}
ORDER BY update_time, id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: purge_archived
DELETE FROM biz_outbox_event_archive WHERE id IN ({list})

-- name: purge_counts
SELECT {day}, event_type, publish_status, COUNT(*), MAX(id) FROM {table} WHERE id IN ({list}) AND deleted + 0 = 0
GROUP BY 1, 2, 3

-- name: book_purged
INSERT INTO biz_event_stat VALUES ({date}, ?, ?, 0, ?, $now) ON CONFLICT (stat_date, event_type, publish_status)
DO UPDATE SET purged_count = biz_event_stat.purged_count + excluded.purged_count

-- name: forget_attempts
DELETE FROM waybill_attempt WHERE attempt_time < ? AND event_table = ?

-- name: highest_id
SELECT (SELECT id FROM {table} ORDER BY id DESC LIMIT 1)

-- name: archive_copy_as
INSERT INTO biz_outbox_event_archive (id, event_no, {others}, archive_time)
SELECT ?, ?, {others}, $now FROM biz_outbox_event WHERE id = ?

-- name: latest_change
SELECT MAX(COALESCE(published_time, update_time - INTERVAL '14 hours'))
FROM (SELECT published_time, update_time FROM biz_outbox_event WHERE id <= ? ORDER BY id DESC LIMIT 8) AS lately

-- name: count_finished
SELECT /* report */ COUNT(*)
FROM (SELECT FROM {table} WHERE publish_status IN (2, 4) AND update_time < ?{unowed} LIMIT ?) AS resting

-- name: finished_between
SELECT id FROM {table} WHERE id > ? AND publish_status + 0 IN (2, 4) AND update_time >= ? AND update_time < ?
ORDER BY id LIMIT ?

-- name: redate_rows
UPDATE {table} SET update_time = ? WHERE id IN ({list})
