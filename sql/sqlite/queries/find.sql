-- Plain SQL may have given the number as bytes, or both ways: then the first one is the event.
SELECT {columns} FROM biz_outbox_event WHERE id = (
    SELECT min(+id) FROM biz_outbox_event WHERE event_no IN (?1, CAST(?1 AS BLOB)))
