-- {order} next_retry_time, id (or without id, in whole). {since} ? ? go on after this time and id; ? limit.
SELECT {lean} FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 3 AND next_retry_time <= UTC_TIMESTAMP(6) AND retry_count < max_retry_count AND deleted = 0
  AND {since}(next_retry_time > ? OR id > ?)
ORDER BY {order} LIMIT ?
