-- Upkeep: retry, cancel, archive and purge. {unowed}: see features/subscriptions/subscription_tables.hpp.

-- name: requeue_rows
-- ?1 ids as JSON, ?2 now.
UPDATE biz_outbox_event NOT INDEXED
SET publish_status = {to:requeue}, retry_count = 0, next_retry_time = ?2, update_time = ?2,
    last_publish_time = coalesce(last_publish_time, ?2)
WHERE id IN (SELECT value FROM json_each(?1)) AND {from:requeue} AND deleted = 0

-- name: reschedule_rows
-- ?1 ids as JSON, ?2 now. reschedule() of lifecycle.hpp.
UPDATE biz_outbox_event NOT INDEXED
SET publish_status = {pending}, retry_count = 0, next_retry_time = ?2, update_time = ?2,
    last_publish_time = coalesce(last_publish_time, iif({scheduled}, NULL, ?2))
WHERE id IN (SELECT value FROM json_each(?1)) AND publish_status <> {in_progress} AND deleted = 0

-- name: set_due_rows
-- ?1 ids as JSON, ?2 now, ?3 the due time.
UPDATE biz_outbox_event NOT INDEXED SET next_retry_time = ?3, update_time = ?2
WHERE id IN (SELECT value FROM json_each(?1)) AND publish_status = {pending} AND deleted = 0

-- name: cancel_dead
-- ?1 id, ?2 now. Policy: a dead event is cancelled; its reason stays.
UPDATE biz_outbox_event SET publish_status = {to:cancel}, update_time = ?2 WHERE id = ?1 AND {dead}

-- name: cancel_rows
-- ?1 ids as JSON, ?2 now, ?3 reason.
UPDATE biz_outbox_event NOT INDEXED
SET publish_status = {to:cancel}, fail_reason = ?3, update_time = ?2, locked_by = NULL, lock_until = NULL
WHERE id IN (SELECT value FROM json_each(?1)) AND {from:cancel} AND deleted = 0

-- name: payload_sizes
-- ?1 ids as JSON.
SELECT id, length(CAST(event_payload AS BLOB)) FROM biz_outbox_event
WHERE id IN (SELECT value FROM json_each(?1)) ORDER BY id

-- name: finished
-- ?1 before, ?2 limit. +: by id, not by an index of the status, which would read all finished events for each batch.
SELECT id, length(event_payload) FROM biz_outbox_event
WHERE (+publish_status = 2 OR +publish_status = 4) AND {finished_before}{unowed}
ORDER BY id LIMIT ?2

-- name: still_finished
-- ?1 before, ?2 ids as JSON: those of them that are in this table and may go.
SELECT id FROM {table} NOT INDEXED
WHERE id IN (SELECT value FROM json_each(?2)) AND (+publish_status = 2 OR +publish_status = 4)
  AND {finished_before}{unowed}

-- name: referring_keys
-- ?1 table. Each enforced foreign key to it that can refuse or spread a DELETE, as ReferringKey of referenced_rows.cpp
-- describes it. A key that names no columns means the primary key.
SELECT lower(?1), lower(child.name),
       printf('(%s) IN (SELECT %s FROM "%w"',
              group_concat(printf('"%w"', coalesce(link."to", (
                  SELECT name FROM pragma_table_info(?1) WHERE pk = link.seq + 1)))),
              group_concat(printf('"%w"', link."from")), child.name),
       ')', link.on_delete = 'CASCADE'
FROM sqlite_schema AS child CROSS JOIN pragma_foreign_key_list(child.name) AS link
WHERE child.type = 'table' AND instr(upper(child.sql), 'REFERENCES') > 0 AND link."table" = ?1 COLLATE NOCASE
GROUP BY child.name, link.id
HAVING (SELECT foreign_keys FROM pragma_foreign_keys) AND (link.on_delete NOT LIKE 'SET %' OR max((
    SELECT "notnull" AND (link.on_delete = 'SET NULL' OR dflt_value IS NULL) FROM pragma_table_info(child.name)
    WHERE name = link."from")))

-- name: archive_copy
-- ?1 id, ?2 now. It copies nothing when the archive has that id or number already.
INSERT INTO biz_outbox_event_archive ({columns}, archive_time)
SELECT {columns}, ?2 FROM biz_outbox_event WHERE id = ?1
ON CONFLICT DO NOTHING

-- name: delete_rows
-- ?1 id: run for each.
DELETE FROM biz_outbox_event WHERE id = ?1

-- name: delete_range
-- ?1 the first id, ?2 the last.
DELETE FROM {table} WHERE id BETWEEN ?1 AND ?2

-- name: old_archived
-- ?1 before, ?2 limit.
SELECT id, length(event_payload) FROM biz_outbox_event_archive INDEXED BY idx_archive_update_time
WHERE {finished_before}{unowed} ORDER BY update_time, id LIMIT ?2

-- name: purge_archived
-- ?1 id.
DELETE FROM biz_outbox_event_archive WHERE id = ?1

-- name: purge_counts
-- ?1 ids as JSON: what they are in biz_event_stat, and the highest.
SELECT {day}, event_type, publish_status, count(*), max(id) FROM {table}
WHERE id IN (SELECT value FROM json_each(?1)) AND deleted = 0 GROUP BY 1, 2, 3

-- name: book_purged
-- ?1 day, ?2 type, ?3 status, ?4 count, ?5 now. A row made here counts nothing until its day is rolled up.
INSERT INTO biz_event_stat (stat_date, event_type, publish_status, event_count, purged_count, update_time)
VALUES ({date}, ?2, ?3, 0, ?4, ?5)
ON CONFLICT DO UPDATE SET purged_count = purged_count + excluded.purged_count

-- name: forget_attempts
-- ?1 before, ?2 event table, ?3 limit. The table is short.
DELETE FROM waybill_attempt WHERE id IN (
    SELECT id FROM waybill_attempt WHERE attempt_time < ?1 AND event_table = ?2 LIMIT ?3)

-- name: archive_copy_as
-- ?1 its id and ?2 its number in the archive, ?3 now, ?4 id.
INSERT INTO biz_outbox_event_archive (id, event_no, {others}, archive_time)
SELECT ?1, ?2, {others}, ?3 FROM biz_outbox_event WHERE id = ?4
