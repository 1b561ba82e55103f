-- ?1 event numbers as JSON.
SELECT {columns} FROM (SELECT value AS wanted FROM json_each(?1))
CROSS JOIN biz_outbox_event_archive ON event_no = wanted
