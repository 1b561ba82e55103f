-- Tables of other programs. The dialects' files of this name describe the names in braces.

-- name: adopted_change
-- The RowChange of the row whose delivery row is d. The other searches find the rows that are gone or replaced.
(SELECT 1 FROM {source} AS t WHERE {link} AND {still_pending} AND {same} AND ({differs}))

-- name: copy_change
-- The same for the copy whose delivery row is d. A newer copy with the same key is that of another row.
COALESCE((SELECT (SELECT CASE WHEN {differs} THEN 2 WHEN d.lock_until IS NULL THEN 1 ELSE 0 END
                  FROM {original} AS t WHERE {original_of} AND {filter} LIMIT 1)
          FROM {copy} AS c WHERE c.waybill_id = d.id
            AND (SELECT 1 FROM {copy} AS newer
                 WHERE {newer_copy} AND newer.waybill_id + 0 > c.waybill_id LIMIT 1) IS NULL),
         CASE WHEN d.lock_until IS NULL THEN 0 ELSE 3 END)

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
