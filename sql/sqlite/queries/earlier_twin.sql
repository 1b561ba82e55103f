-- ?1 id, ?2 its number. An earlier event whose number is the same, but for its type.
SELECT * FROM (SELECT {columns} FROM biz_outbox_event WHERE event_no IN (?2, CAST(?2 AS BLOB))
               UNION ALL
               SELECT {columns} FROM biz_outbox_event_archive WHERE event_no IN (?2, CAST(?2 AS BLOB)))
WHERE +id < ?1 AND typeof(event_no) <> (SELECT typeof(event_no) FROM biz_outbox_event WHERE id = ?1)
