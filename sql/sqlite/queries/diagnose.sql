-- What `doctor` looks for, and rows of odd types.

-- name: count_expired
-- ?1 now: in progress, and the lease ran out before it.
SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND lock_until <= ?1

-- name: count_leaseless
-- In progress without a lease: only a foreign writer does that, and nobody takes such a row back by itself.
SELECT count(*) FROM biz_outbox_event INDEXED BY idx_outbox_lease
WHERE publish_status = 1 AND deleted = 0 AND lock_until IS NULL

-- name: odd_types
-- Among the newest rows, those with a value that is no whole number where one is meant: how many, and the first.
SELECT count(*), min(id) FROM (
    SELECT id, publish_status, deleted, event_version FROM biz_outbox_event ORDER BY id DESC LIMIT 100000)
WHERE typeof(publish_status) <> 'integer' OR typeof(deleted) <> 'integer' OR event_version <> event_version << 32 >> 32

-- name: earlier_twin
-- ?1 id, ?2 its number. An earlier event whose number is the same, but for its type.
SELECT * FROM (SELECT {columns} FROM biz_outbox_event WHERE event_no IN (?2, CAST(?2 AS BLOB))
               UNION ALL
               SELECT {columns} FROM biz_outbox_event_archive WHERE event_no IN (?2, CAST(?2 AS BLOB)))
WHERE +id < ?1 AND typeof(event_no) <> (SELECT typeof(event_no) FROM biz_outbox_event WHERE id = ?1)

-- name: has_byte_numbers
-- Bytes sort behind all text, so this is one step into each index.
SELECT EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no >= x'')
    OR EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no >= x'')

-- name: mend_books
-- ?1 id. What delivery counts and compares becomes what an Event can hold, with room to count on. The version of an
-- event in progress becomes that of its token: its lower 32 bits.
UPDATE biz_outbox_event
SET version = iif(publish_status <> 1 AND version << 32 >> 32 = 2147483647, 0, version << 32 >> 32),
    retry_count = max(-2147483648, min(CAST(retry_count AS INTEGER), 2147483646)),
    max_retry_count = max(-2147483648, min(CAST(max_retry_count AS INTEGER), 2147483647)),
    locked_by = iif(publish_status = 1, coalesce(CAST(locked_by AS TEXT), ''), locked_by)
WHERE id = ?1

-- name: null_rows
-- How many, and one's number. Only asked where a tool has taken NOT NULL away.
SELECT count(*), min(event_no) FROM {table} WHERE {column} IS NULL

-- name: repeated_numbers
-- How many, and one of them. Only asked where a tool has taken the unique key away.
SELECT count(*), min(event_no) FROM (SELECT event_no FROM {table} GROUP BY event_no HAVING count(*) > 1) AS repeated

-- name: highest_id
SELECT max(id) FROM {table}
