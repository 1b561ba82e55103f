-- ?1 the new end, ?2 now, ?3 the claim's time, ?4 id, ?5 the end as it was read.
UPDATE biz_outbox_event SET {end} = ?1, update_time = ?2, last_publish_time = ?3
WHERE id = ?4 AND publish_status = {status} AND {end} = ?5
