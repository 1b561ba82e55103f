-- Copies of the rows of a table without a status.

-- name: copy_new_row
-- A trigger is named after this text, and relays of all releases know it by that name: don't change the text.
INSERT INTO {copy} ({copied}) VALUES ({new_values})

-- name: copy_missed_rows
-- ? most: counts the rows without a copy, among so many with the highest keys.
SELECT COUNT(*) FROM {original} AS t
WHERE ({keys}) IN (SELECT * FROM (SELECT {keys} FROM {original} AS t ORDER BY {keys_downwards} LIMIT ?) AS highest)
  AND {filter} AND NOT EXISTS (SELECT 1 FROM {copy} AS c WHERE {copy_of})

-- name: copy_fill_column
-- Gives unfinished copies the value that they lack, if their rows are still there.
UPDATE {copy} AS c SET {column} = (SELECT {value} FROM {original} AS t WHERE {original_of})
WHERE waybill_status IN (0, 3) AND {column} IS NULL

-- name: copy_any_pending
SELECT 1 FROM {copy} WHERE waybill_status = 0 LIMIT 1
