-- ?1 before, ?2 limit. Delivered, and their rows say so. Also under a clock that was ahead.
SELECT id FROM {delivery} INDEXED BY {done_index}
WHERE publish_status = 2 AND update_time NOT BETWEEN ?1 AND ?1 + 60000000 ORDER BY id LIMIT ?2
