-- ? the first id of an INSERT, ? how many rows it had. And in the same round trip whether anything is archived.
SELECT event_no, id, EXISTS (SELECT 1 FROM biz_outbox_event_archive) FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id >= ? ORDER BY id LIMIT ?
