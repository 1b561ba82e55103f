-- Tables of other programs. The dialects' files of this name describe the names in braces.

-- name: adopted_delete_row
-- The columns of its key.
DELETE FROM {source} WHERE {key_is}

-- name: adopted_find
SELECT {columns} FROM biz_outbox_event

-- name: adopted_fingerprint
-- ? key.
SELECT {fingerprint} FROM {source} AS t WHERE {key} = ?

-- name: adopted_is_served
-- ? table. A row when it has a delivery table.
SELECT 1 FROM waybill_note WHERE name LIKE 'table of %' AND value = ? LIMIT 1

-- name: adopted_key_notes
SELECT name, value FROM waybill_note WHERE name LIKE 'keys %'

-- name: adopted_row_of_both
SELECT 1 FROM {source} AS t WHERE ({filter}) AND ({other_filter}) LIMIT 1
