-- Named facts in waybill_note.

-- name: note
SELECT value FROM waybill_note WHERE name = ?

-- name: note_names
-- ? from this name, ? up to that one.
SELECT name FROM waybill_note WHERE name >= ? AND name < ? ORDER BY name

-- name: erase_note
DELETE FROM waybill_note WHERE name = ?
