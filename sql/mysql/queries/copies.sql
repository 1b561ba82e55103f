-- The copies of the rows of a user's table that has no status, and the trigger that makes them.

-- name: create_copy_table
CREATE TABLE IF NOT EXISTS {copy} (
    waybill_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    waybill_status TINYINT NOT NULL DEFAULT 0,
    waybill_created DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    waybill_changed DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    {definitions}PRIMARY KEY (waybill_id),
    KEY idx_status (waybill_status),
    KEY idx_key ({copy_key}){number_index}
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4

-- name: copy_number_index
, KEY idx_number ({number})

-- name: create_copy_trigger
CREATE TRIGGER IF NOT EXISTS {trigger} AFTER INSERT ON {original} FOR EACH ROW
{copying}

-- name: copy_new_row
INSERT INTO {copy} ({copied}) VALUES ({new_values})

-- name: copy_new_row_if
-- The filter speaks of the table as t, and may name columns that are not copied.
INSERT INTO {copy} ({copied}) SELECT {copied_values} FROM {original} AS t WHERE {is_new} AND {filter}

-- name: copy_rows
-- Those that have no copy.
INSERT INTO {copy} (waybill_status, {copied})
SELECT {status}, {copied_values} FROM (SELECT * FROM {original} AS t WHERE {filter}) AS t
LEFT JOIN {copy} AS c ON {copy_of}
WHERE c.waybill_id IS NULL ORDER BY {copy_order}{limit}

-- name: copy_remove_originals
-- ids… The rows that these copies were made of. A newer copy with the same key is that of another row.
DELETE t FROM {copy} AS c FORCE INDEX (PRIMARY) STRAIGHT_JOIN {original} AS t ON {copy_of}
LEFT JOIN {copy} AS newer ON {newer_copy} AND newer.waybill_id > c.waybill_id
WHERE c.waybill_id IN ({list}) AND newer.waybill_id IS NULL

-- name: copy_triggers
-- ? table.
SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = DATABASE() AND event_object_table = ?
