INSERT INTO waybill_note (name, value) VALUES (?1, ?2) ON CONFLICT (name) DO NOTHING
