-- ids…: keeps the position of the last one that was delivered, unless a later one is known.
INSERT INTO waybill_note (name, value)
SELECT 'gone',
       CONCAT(LPAD(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', last_publish_time), 20, '0'), '.', LPAD(id, 20, '0'))
FROM biz_outbox_event FORCE INDEX (PRIMARY)
WHERE id IN ({list}) AND publish_status = 2 AND deleted = 0 AND last_publish_time >= '1970-01-01'
ORDER BY last_publish_time DESC, id DESC LIMIT 1
ON DUPLICATE KEY UPDATE value = GREATEST(waybill_note.value, VALUES(value))
