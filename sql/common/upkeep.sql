-- Archiving and purging.

-- name: number_of_row
-- This and the next two serve a row whose id or number the archive has already: see common/claim/repetitions.hpp.
SELECT event_no FROM biz_outbox_event WHERE id = ?

-- name: archived_id
SELECT id FROM biz_outbox_event_archive WHERE id = ?

-- name: renumber
-- ? number, ? id.
UPDATE biz_outbox_event SET event_no = ? WHERE id = ?

-- name: set_aside
-- ? number, ? status, ? reason, ? now, ? id: an event that this transaction has claimed is cancelled or dead.
UPDATE biz_outbox_event
SET event_no = ?, publish_status = ?, fail_reason = ?, update_time = ?, next_retry_time = NULL, locked_by = NULL,
    lock_until = NULL
WHERE id = ?
