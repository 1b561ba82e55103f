-- Among the newest rows, those with a value that is no whole number where one is meant: how many, and the first.
SELECT count(*), min(id) FROM (
    SELECT id, publish_status, deleted, event_version FROM biz_outbox_event ORDER BY id DESC LIMIT 100000)
WHERE typeof(publish_status) <> 'integer' OR typeof(deleted) <> 'integer' OR event_version <> event_version << 32 >> 32
