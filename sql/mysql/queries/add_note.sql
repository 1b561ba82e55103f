INSERT INTO waybill_note (name, value) VALUES (?, ?)
ON DUPLICATE KEY UPDATE value = waybill_note.value
