-- The copies of the rows of a user's table that has no status, and the trigger that makes them.

-- name: create_copy_table
CREATE TABLE IF NOT EXISTS {copy} (
    waybill_id      INTEGER PRIMARY KEY AUTOINCREMENT,
    {definitions}waybill_status  INTEGER NOT NULL DEFAULT 0,
    waybill_created INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)),
    waybill_changed INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))
);

CREATE INDEX IF NOT EXISTS idx_{copy}_status ON {copy} (waybill_status);
CREATE INDEX IF NOT EXISTS idx_{copy}_key ON {copy} ({indexed_key}){number_index}

-- name: copy_number_index
;
CREATE INDEX IF NOT EXISTS idx_{copy}_number ON {copy} ({number})

-- name: drop_stray_trigger
-- A table that is renamed takes its trigger along, and no two triggers may have one name.
DROP TRIGGER IF EXISTS {trigger}

-- name: create_copy_trigger
CREATE TRIGGER {trigger} AFTER INSERT ON {original} FOR EACH ROW
BEGIN {copying}; END

-- name: copy_new_row_if
-- A trigger is named after this text, and relays of all releases know it by that name: don't change the text.
-- The filter speaks of the table as t, and may name columns that are not copied.
INSERT INTO {copy} ({copied}) SELECT {copied_values} FROM {original} AS t WHERE {is_new} AND {filter}

-- name: copy_rows
-- Those that have no copy.
INSERT INTO {copy} (waybill_status, {copied})
SELECT {status}, {copied_values} FROM (SELECT * FROM {original} AS t WHERE {filter}) AS t
LEFT JOIN {copy} AS c ON {copy_of}
WHERE c.waybill_id IS NULL ORDER BY {copy_order}{limit}

-- name: copy_differs
c.{name} IS NOT {value}

-- name: copy_again
-- ?1 ids as JSON.
UPDATE {copy} AS c SET {assignments} FROM {original} AS t
WHERE c.waybill_id IN (SELECT value FROM json_each(?1)) AND {original_of}

-- name: copy_cancel
-- ?1 ids as JSON.
UPDATE {copy} SET waybill_status = 4 WHERE waybill_id IN (SELECT value FROM json_each(?1)) AND waybill_status + 0 = 0

-- name: copy_remove_originals
-- ?1 ids as JSON. The rows that these copies were made of. A newer copy with the same key is that of another row.
DELETE FROM {original} AS t WHERE ({copy_key}) IN (
    SELECT {copy_key_values} FROM {copy} AS c
    LEFT JOIN {copy} AS newer ON {newer_copy} AND newer.waybill_id > c.waybill_id
    WHERE c.waybill_id IN (SELECT value FROM json_each(?1)) AND newer.waybill_id IS NULL)
  AND EXISTS (SELECT 1 FROM {copy} AS c WHERE {copy_of})

-- name: copy_triggers
-- ? table: name, runs for the table's writers, is up to date.
-- One that does not write to the copies is the application's, whatever its name.
SELECT name, 1, 1 FROM sqlite_schema
WHERE type = 'trigger' AND tbl_name = ?1 COLLATE NOCASE AND instr(sql, 'INTO {copy} ') > 0
