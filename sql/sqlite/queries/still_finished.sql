-- ?1 before, ?2 ids as JSON: those of them that are in this table and may go.
SELECT id FROM {table} NOT INDEXED
WHERE id IN (SELECT value FROM json_each(?2)) AND (+publish_status = 2 OR +publish_status = 4) AND update_time < ?1
