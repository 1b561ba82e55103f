-- By event number.
SELECT {columns} FROM biz_outbox_event
WHERE event_no IN (?6, CAST(?6 AS BLOB)) AND {page} AND {filter}
ORDER BY id {direction} LIMIT ?16
