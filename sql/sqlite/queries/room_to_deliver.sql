-- An estimate of the bytes that delivering the pending events takes, were they all like the newest: rows grow by their
-- times and reasons; the order index is written twice, to the WAL and to the file; a changed payload is copied.
SELECT coalesce(max(3 * length(event_payload) + (128 + 2 * length(aggregate_type || aggregate_id)) * coalesce(1 + id -
    (SELECT id FROM biz_outbox_event INDEXED BY idx_outbox_new
     WHERE publish_status = 0 AND deleted = 0 LIMIT 1), 0)), 0)
FROM biz_outbox_event WHERE id = (SELECT max(id) FROM biz_outbox_event)
