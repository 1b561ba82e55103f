-- ? those that end after this; go on before ? end, ? ? end and tries, ? ? ? end, tries and id; ? limit. The farthest
-- first, in the order of either claim index. Not locked: restart_wait looks again.
SELECT {end}, {tries}, id, update_time, last_publish_time, fail_reason IS NOT NULL
FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = {status} AND deleted = 0 AND {end} > ?
  AND ({end} < ? OR ({end} = ? AND {tries} < ?) OR ({end} = ? AND {tries} = ? AND id < ?))
ORDER BY {end} DESC, {by_tries} id DESC LIMIT ?
