-- How old events are, also when the clock was wrong.

-- name: latest_change
-- ?1 id: of the last events up to it.
SELECT max(update_time) FROM (SELECT update_time FROM biz_outbox_event WHERE id <= ?1 ORDER BY id DESC LIMIT 8)

-- name: count_finished
-- ?1 before, ?2 limit.
SELECT count(*) FROM (
    SELECT 1 FROM {table} WHERE (+publish_status = 2 OR +publish_status = 4) AND {finished_before}{unowed} LIMIT ?2)

-- name: finished_between
-- ?1 behind this id, ?2 from, ?3 until, ?4 limit.
SELECT id FROM {table} NOT INDEXED
WHERE id > ?1 AND (+publish_status = 2 OR +publish_status = 4) AND update_time >= ?2 AND update_time < ?3
ORDER BY id LIMIT ?4

-- name: redate_rows
-- ?1 time, ?2 ids as JSON.
UPDATE {table} SET update_time = ?1 WHERE id IN (SELECT value FROM json_each(?2))

-- name: adopted_latest_change
SELECT max(changed) FROM (SELECT {finished_time} AS changed FROM {source} AS t ORDER BY {key} DESC LIMIT 100)

-- name: adopted_count_finished
-- ?1 before, ?2 limit.
SELECT count(*) FROM (
    SELECT 1 FROM {source} AS t{by_key}
    WHERE {finished_by_key} AND {visible} AND {finished_time} < ?1 AND {key} IS NOT NULL{unowed} LIMIT ?2)

-- name: adopted_redate
-- ?1 time, ?2 from, ?3 until, ?4 limit.
UPDATE {source} SET {redated} WHERE {key_name} IN (
    SELECT {keys} FROM {source} AS t{by_key}
    WHERE {finished_by_key} AND {visible} AND {finished_time} >= ?2 AND {finished_time} < ?3 LIMIT ?4)
