-- ?1 those that end after this; ?2, ?3: go on before this end and id; ?4 limit. The farthest first. In two parts, so
-- that a page among many rows of one time is found by the index, too.
SELECT {end}, 0, id, update_time, last_publish_time, fail_reason IS NOT NULL FROM biz_outbox_event INDEXED BY {index}
WHERE publish_status = {status} AND deleted = 0 AND {end} = ?2 AND id < ?3
UNION ALL
SELECT {end}, 0, id, update_time, last_publish_time, fail_reason IS NOT NULL FROM biz_outbox_event INDEXED BY {index}
WHERE publish_status = {status} AND deleted = 0 AND {end} > ?1 AND {end} < ?2
ORDER BY 1 DESC, 3 DESC LIMIT ?4
