-- Times that other programs have written in another unit than microseconds: see sqlite_units.hpp.

-- name: due_in_other_units
-- ?1 to ?2, ?3 to ?4, ?5 to ?6: waiting events with a due time in one of these ranges.
WITH unit(least, most) AS (VALUES (?1, ?2), (?3, ?4), (?5, ?6))
SELECT id, publish_status, last_publish_time, create_time, update_time, next_retry_time
FROM unit CROSS JOIN biz_outbox_event INDEXED BY idx_outbox_new
WHERE publish_status = 0 AND deleted = 0 AND next_retry_time BETWEEN least AND most
UNION ALL
SELECT id, publish_status, last_publish_time, create_time, update_time, next_retry_time
FROM unit CROSS JOIN biz_outbox_event INDEXED BY idx_outbox_failed
WHERE publish_status = 3 AND deleted = 0 AND next_retry_time BETWEEN least AND most

-- name: created_in_other_units
-- ?1 behind this id, ?2 limit. As microseconds these times are before 2001, or after the year 33000.
SELECT id, publish_status, last_publish_time, create_time, update_time, next_retry_time FROM biz_outbox_event
WHERE id > ?1 AND create_time NOT BETWEEN 1000000000000000 AND 999999999999999999 ORDER BY id LIMIT ?2

-- name: set_times
-- ?1 id.
UPDATE biz_outbox_event SET create_time = ?2, update_time = ?3, next_retry_time = ?4 WHERE id = ?1
