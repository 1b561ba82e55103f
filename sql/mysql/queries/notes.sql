-- Counters and small facts.

-- name: add_note
INSERT INTO waybill_note (name, value) VALUES (?, ?)
ON DUPLICATE KEY UPDATE value = waybill_note.value

-- name: set_note
INSERT INTO waybill_note (name, value) VALUES (?, ?)
ON DUPLICATE KEY UPDATE value = VALUES(value)

-- name: add_to_counter
INSERT INTO waybill_counter (name, value) VALUES (?, ?)
ON DUPLICATE KEY UPDATE value = value + VALUES(value)

-- name: counter
SELECT COALESCE((SELECT value FROM waybill_counter WHERE name = ?), 0)
