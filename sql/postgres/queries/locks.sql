-- The rows by which writers lock aggregates. sql/mysql/queries describes the parameters.

-- name: lock_aggregates
-- ? their names as a JSON array. DO UPDATE locks a row that exists even where its condition is false, and then writes
-- no new version of it. The statement answers as reads_committed does, which saves a round trip.
WITH locked AS (
    INSERT INTO waybill_lock (name)
    SELECT hashtextextended(name, 0) FROM json_array_elements_text(CAST(CAST(? AS text) AS json)) AS name
    ON CONFLICT (name) DO UPDATE SET name = excluded.name WHERE false)
SELECT current_setting('transaction_isolation') IN ('read committed', 'read uncommitted')

-- name: more_locks_than
SELECT 1 FROM waybill_lock WHERE name BETWEEN ? AND ? ORDER BY name LIMIT 1 OFFSET ?

-- name: forget_locks
DELETE FROM waybill_lock WHERE ctid = ANY (ARRAY(
    SELECT ctid FROM waybill_lock WHERE name BETWEEN ? AND ? ORDER BY name LIMIT ? FOR UPDATE SKIP LOCKED))
