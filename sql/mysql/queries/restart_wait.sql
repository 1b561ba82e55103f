-- ? the new end, ? now, ? the claim's time, ? id, ? the end as it was read.
UPDATE biz_outbox_event FORCE INDEX (PRIMARY) SET {end} = ?, update_time = ?, last_publish_time = ?
WHERE id = ? AND publish_status = {status} AND {end} = ?
