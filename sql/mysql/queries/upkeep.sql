-- Upkeep: retry, cancel, archive and purge. {unowed}: see features/subscriptions/subscription_tables.hpp.

-- name: requeue_rows
-- ids…
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:requeue}, retry_count = 0, next_retry_time = UTC_TIMESTAMP(6),
    update_time = UTC_TIMESTAMP(6), last_publish_time = COALESCE(last_publish_time, UTC_TIMESTAMP(6))
WHERE id IN ({list}) AND {from:requeue} AND deleted = 0

-- name: reschedule_rows
-- ? the status that they must still have, ids… reschedule() of lifecycle.hpp.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET last_publish_time = COALESCE(last_publish_time, IF({scheduled}, NULL, UTC_TIMESTAMP(6))),
    publish_status = {pending}, retry_count = 0, next_retry_time = UTC_TIMESTAMP(6), update_time = UTC_TIMESTAMP(6)
WHERE publish_status = ? AND id IN ({list}) AND deleted = 0

-- name: set_due_rows
-- ? the due time, ids…
UPDATE biz_outbox_event FORCE INDEX (PRIMARY) SET next_retry_time = ?, update_time = UTC_TIMESTAMP(6)
WHERE id IN ({list}) AND publish_status = {pending} AND deleted = 0

-- name: cancel_dead
-- ids… Policy: a dead event is cancelled; its reason stays.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY) SET publish_status = {to:cancel}, update_time = UTC_TIMESTAMP(6)
WHERE id IN ({list}) AND {dead}

-- name: cancel_rows
-- ? reason, ids…
UPDATE biz_outbox_event FORCE INDEX (PRIMARY)
SET publish_status = {to:cancel}, fail_reason = ?, update_time = UTC_TIMESTAMP(6), locked_by = NULL, lock_until = NULL
WHERE id IN ({list}) AND {from:cancel} AND deleted = 0

-- name: finished
-- ? before, ? limit. Another program's UPDATE sets update_time in its own time zone, up to 14 hours behind UTC: where
-- it lies that much before the last time that waybill wrote, that one counts.
SELECT id FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE publish_status IN (2, 4)
  AND IF(TIMESTAMPDIFF(SECOND, update_time, COALESCE(published_time, last_publish_time, create_time))
         BETWEEN 1 AND 50400, COALESCE(published_time, last_publish_time, create_time), update_time) < ?{unowed}
ORDER BY id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: referring_keys
-- ? table. Each foreign key to it that can refuse or spread a DELETE, as ReferringKey of referenced_rows.cpp describes
-- it, if it is in this database and the account may read its columns. These get other names in the condition, so that
-- the names without a table mean the row at hand.
SELECT link.referenced_table_name, link.table_name,
       CONCAT('EXISTS (SELECT 1 FROM (SELECT ',
              GROUP_CONCAT('`', REPLACE(link.column_name, '`', '``'), '` AS waybill_key', link.ordinal_position
                           ORDER BY link.ordinal_position),
              ' FROM `', REPLACE(link.table_name, '`', '``'), '`'),
       CONCAT(') AS referring WHERE ',
              GROUP_CONCAT('waybill_key', link.ordinal_position, ' = `',
                           REPLACE(link.referenced_column_name, '`', '``'), '`'
                           ORDER BY link.ordinal_position SEPARATOR ' AND '), ')'),
       fk.delete_rule = 'CASCADE'
FROM information_schema.referential_constraints AS fk
STRAIGHT_JOIN information_schema.key_column_usage AS link
  ON CAST(link.table_name AS BINARY) = CAST(fk.table_name AS BINARY)
  AND CAST(link.constraint_name AS BINARY) = CAST(fk.constraint_name AS BINARY)
WHERE fk.constraint_schema = DATABASE() AND fk.referenced_table_name = ? AND fk.delete_rule <> 'SET NULL'
  AND link.table_schema = DATABASE() AND link.referenced_table_schema = DATABASE()
GROUP BY link.referenced_table_name, link.table_name, link.constraint_name, fk.delete_rule
HAVING MIN((link.table_name, link.column_name) IN (
    SELECT table_name, column_name FROM information_schema.columns
    WHERE table_schema = DATABASE() AND privileges LIKE '%select%'))

-- name: archive_copy
-- ids… It fails as a whole when the archive has one's id or number already.
INSERT INTO biz_outbox_event_archive ({columns}, archive_time)
SELECT {columns}, UTC_TIMESTAMP(6) FROM biz_outbox_event WHERE id IN ({list})

-- name: delete_rows
-- ids…, ? how many. ORDER BY and LIMIT keep the server on the primary key.
DELETE FROM biz_outbox_event WHERE id IN ({list}) ORDER BY id LIMIT ?

-- name: old_archived
-- ? before, ? limit. By the same time as `finished`; update_time, which is never later, leads to the index.
SELECT id FROM biz_outbox_event_archive FORCE INDEX (idx_archive_update_time)
CROSS JOIN (SELECT CAST(? AS DATETIME(6)) AS moment) AS given
WHERE update_time < moment
  AND IF(TIMESTAMPDIFF(SECOND, update_time, COALESCE(published_time, last_publish_time, create_time))
         BETWEEN 1 AND 50400, COALESCE(published_time, last_publish_time, create_time), update_time) < moment{unowed}
ORDER BY update_time, id LIMIT ? FOR UPDATE SKIP LOCKED

-- name: purge_archived
-- ids…, ? how many. ORDER BY and LIMIT keep the server on the primary key.
DELETE FROM biz_outbox_event_archive WHERE id IN ({list}) ORDER BY id LIMIT ?

-- name: purge_counts
-- ids…: what they are in biz_event_stat, and the highest.
SELECT TO_DAYS(create_time) - 719528, event_type, publish_status, COUNT(*), MAX(id) FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND deleted = 0 GROUP BY 1, event_type, publish_status

-- name: book_purged
-- ? day, ? type, ? status, ? count. A row made here counts nothing until its day is rolled up.
INSERT INTO biz_event_stat (stat_date, event_type, publish_status, event_count, purged_count, update_time)
VALUES ({date}, ?, ?, 0, ?, UTC_TIMESTAMP(6))
ON DUPLICATE KEY UPDATE purged_count = purged_count + VALUES(purged_count)

-- name: forget_attempts
-- ? before, ? event table. The table is short.
DELETE FROM waybill_attempt WHERE attempt_time < ? AND event_table = ?

-- name: archive_copy_as
-- ? its id and ? its number in the archive, ? id.
INSERT INTO biz_outbox_event_archive (id, event_no, {others}, archive_time)
SELECT ?, ?, {others}, UTC_TIMESTAMP(6) FROM biz_outbox_event WHERE id = ?
