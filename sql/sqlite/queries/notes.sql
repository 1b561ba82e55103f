-- Counters and small facts.

-- name: add_note
INSERT INTO waybill_note (name, value) VALUES (?1, ?2) ON CONFLICT (name) DO NOTHING

-- name: forget_note
DELETE FROM waybill_note WHERE name = ?1 AND value = ?2

-- name: set_note
INSERT INTO waybill_note (name, value) VALUES (?1, ?2)
ON CONFLICT (name) DO UPDATE SET value = excluded.value WHERE value <> excluded.value

-- name: set_counter
INSERT INTO waybill_counter (name, value) VALUES (?1, ?2) ON CONFLICT (name) DO UPDATE SET value = excluded.value

-- name: add_to_counter
INSERT INTO waybill_counter (name, value) VALUES (?1, ?2)
ON CONFLICT (name) DO UPDATE SET value = value + excluded.value

-- name: counter
SELECT coalesce((SELECT value FROM waybill_counter WHERE name = ?1), 0)

-- name: store_birth
-- Tells this store from another one that was at the same path before.
SELECT applied FROM waybill_schema WHERE version = 1
