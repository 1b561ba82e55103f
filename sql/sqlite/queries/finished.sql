-- ?1 before, ?2 limit. +: by id, not by an index of the status, which would read all finished events for each batch.
SELECT id, length(event_payload) FROM biz_outbox_event
WHERE (+publish_status = 2 OR +publish_status = 4) AND update_time < ?1
ORDER BY id LIMIT ?2
