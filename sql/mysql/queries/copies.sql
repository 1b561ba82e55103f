-- The copies of the rows of a user's table that has no status, and the trigger that makes them.

-- name: create_copy_table
CREATE TABLE IF NOT EXISTS {copy} (
    waybill_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    waybill_status TINYINT NOT NULL DEFAULT 0,
    waybill_created DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    waybill_changed DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    {definitions}PRIMARY KEY (waybill_id),
    KEY idx_status (waybill_status),
    KEY idx_key ({indexed_key}){number_index}
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4

-- name: copy_number_index
, KEY idx_number ({number})

-- name: drop_stray_trigger
-- A table that is renamed takes its trigger along, and no two triggers may have one name.
DROP TRIGGER IF EXISTS {trigger}

-- name: create_copy_trigger
CREATE TRIGGER {trigger} AFTER INSERT ON {original} FOR EACH ROW
{copying}

-- name: copy_new_row_if
-- A trigger is named after this text, and relays of all releases know it by that name: don't change the text.
-- The filter speaks of the table as t, and may name columns that are not copied.
INSERT INTO {copy} ({copied}) SELECT {copied_values} FROM {original} AS t WHERE {is_new} AND {filter}

-- name: copy_new_row_explained
-- The errors are those of a missing column, and of a value that its copy can't hold.
BEGIN DECLARE EXIT HANDLER FOR 1054, 1264, 1265, 1292, 1366, 1406, 3140
RESIGNAL SET MESSAGE_TEXT = '{cure}'; {copying}; END

-- name: copy_change_column
ALTER TABLE {copy} MODIFY {column} {type}, DROP KEY idx_key, ADD KEY idx_key ({indexed_key}){changed_number_index}

-- name: copy_number_index_changed
, DROP KEY idx_number, ADD KEY idx_number ({number})

-- name: copy_rows
-- Those that have no copy.
INSERT INTO {copy} (waybill_status, {copied})
SELECT {status}, {copied_values} FROM (SELECT * FROM {original} AS t WHERE {filter}) AS t
LEFT JOIN {copy} AS c ON {copy_of}
WHERE c.waybill_id IS NULL ORDER BY {copy_order}{limit}

-- name: copy_with_original
-- ids… Those copies whose rows are still there. {locking} is nothing, or a clause that skips rows which others hold.
SELECT c.waybill_id FROM {copy} AS c FORCE INDEX (PRIMARY) STRAIGHT_JOIN {original} AS t ON {original_of}
WHERE c.waybill_id IN ({list}){locking}

-- name: copy_differs
NOT (c.{name} <=> {value})

-- name: copy_again
-- ids…
UPDATE {copy} AS c FORCE INDEX (PRIMARY) STRAIGHT_JOIN {original} AS t ON {original_of} SET {assignments}
WHERE c.waybill_id IN ({list})

-- name: copy_cancel
-- ids…
UPDATE {copy} FORCE INDEX (PRIMARY) SET waybill_status = 4 WHERE waybill_id IN ({list}) AND waybill_status = 0

-- name: copy_remove_originals
-- ids… The rows that these copies were made of. A newer copy with the same key is that of another row.
DELETE t FROM {copy} AS c FORCE INDEX (PRIMARY) STRAIGHT_JOIN {original} AS t ON {original_of}
LEFT JOIN {copy} AS newer ON {newer_copy} AND newer.waybill_id > c.waybill_id
WHERE c.waybill_id IN ({list}) AND newer.waybill_id IS NULL

-- name: copy_triggers
-- ? table: name, runs for the table's writers, is up to date.
-- One that does not write to the copies is the application's, whatever its name. Without the right to drop a trigger,
-- MariaDB may hide its statement.
SELECT trigger_name, 1, 1 FROM information_schema.triggers
WHERE event_object_schema = DATABASE() AND event_object_table = ?
  AND INSTR(COALESCE(action_statement, 'INTO {copy} '), 'INTO {copy} ') > 0
