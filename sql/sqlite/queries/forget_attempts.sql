-- ?1 before, ?2 event table, ?3 limit. The table is short.
DELETE FROM waybill_attempt WHERE id IN (
    SELECT id FROM waybill_attempt WHERE attempt_time < ?1 AND event_table = ?2 LIMIT ?3)
