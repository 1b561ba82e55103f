-- ? how many stay. Counted, because ids have gaps: in a cluster they rise by the number of its nodes.
DELETE FROM waybill_attempt
WHERE id <= (SELECT id FROM (SELECT id FROM waybill_attempt ORDER BY id DESC LIMIT 1 OFFSET ?) AS newest_gone)
