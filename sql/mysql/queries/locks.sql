-- The rows by which writers lock aggregates. backends/src/sql/remote/aggregate_locks.hpp has the design.

-- name: lock_aggregates
-- Unlike a plain INSERT, this takes an exclusive lock on a row that exists, and none on a gap.
{past_snapshot}INSERT INTO waybill_lock (name) VALUES {rows} ON DUPLICATE KEY UPDATE name = name

-- name: add_lock_spacers
-- 4,096 rows at even distances. MySQL ends a recursion after 1,000 steps.
INSERT IGNORE INTO waybill_lock (name)
WITH RECURSIVE step (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM step WHERE n < 63)
SELECT UNHEX(RPAD(LPAD(HEX(64 * a.n + b.n), 3, '0'), 32, '0')) FROM step AS a, step AS b;

-- name: lacks_lock_spacers
-- The first one stands for all. A purge of release 0.6.0 deletes rows from the front.
SELECT NOT EXISTS (SELECT 1 FROM waybill_lock WHERE name = UNHEX(REPEAT('0', 32)))

-- name: more_locks_than
-- ? and ? the first and the last name of a range, by their first eight bytes, ? a count.
SELECT 1 FROM waybill_lock
WHERE name BETWEEN UNHEX(LPAD(HEX(CAST(? AS SIGNED)), 16, '0')) AND UNHEX(LPAD(HEX(CAST(? AS SIGNED)), 16, '0'))
LIMIT 1 OFFSET ?

-- name: forget_locks
-- ? and ? the range, ? limit. It spares the spacers, and waits for no writer.
DELETE l FROM (SELECT name FROM waybill_lock
    WHERE name BETWEEN UNHEX(LPAD(HEX(CAST(? AS SIGNED)), 16, '0')) AND UNHEX(LPAD(HEX(CAST(? AS SIGNED)), 16, '0'))
      AND RIGHT(name, 8) <> UNHEX(REPEAT('0', 16))
    LIMIT ? FOR UPDATE SKIP LOCKED) AS unused
STRAIGHT_JOIN waybill_lock AS l FORCE INDEX (PRIMARY) ON l.name = unused.name
