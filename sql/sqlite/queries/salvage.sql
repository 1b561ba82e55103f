-- Rebuilding a damaged file. All but the last run on the draft, or on a database in memory.

-- name: computes_values
-- ?1 table, ?2 whether its definitions name a collation. Whether an INSERT computes a column or the key of an index,
-- or may compare by a collation. The functions of an index's WHERE don't show here.
SELECT EXISTS (SELECT 1 FROM pragma_table_xinfo(?1) WHERE hidden)
    OR EXISTS (SELECT 1 FROM pragma_index_list(?1) list, pragma_index_xinfo(list.name) part
               WHERE part.key AND (part.cid = -2 OR upper(part.coll) <> 'BINARY' OR (list.partial AND ?2)))

-- name: constraint_indexes
-- The primary key of a table WITHOUT ROWID is the table itself.
SELECT count(*) - (SELECT count(*) > 0 FROM pragma_index_xinfo(?1)) FROM pragma_index_list(?1)

-- name: redefine_root
-- Gives the empty tree of table ?1 another definition.
UPDATE sqlite_schema SET type = ?2, name = ?3, tbl_name = ?4, sql = nullif(?5, '') WHERE name = ?1

-- name: root_of
SELECT rootpage FROM sqlite_schema WHERE name = ?1 AND rootpage > 0

-- name: definition_of
SELECT sql FROM sqlite_schema WHERE name = ?1 AND type = 'table'

-- name: salvage_trees
-- Tables, then unique indexes, then the others: the name, its table, and whether it is an index of every row.
SELECT s.name, s.tbl_name, i.partial IS 0 FROM sqlite_schema s
LEFT JOIN pragma_index_list(s.tbl_name) i ON i.name = s.name
WHERE s.rootpage > 0 ORDER BY s.type = 'index', i.`unique` DESC, s.rowid

-- name: salvage_columns
-- The stored columns of table ?1, which has rowids: name, type, NOT NULL, has a default, is generated, is the rowid.
SELECT name, type, `notnull`, dflt_value IS NOT NULL, hidden,
       pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')
FROM pragma_table_xinfo(?1) WHERE hidden <> 2 ORDER BY cid

-- name: salvage_key_columns
-- The same for ?1, which is an index of table ?2 or a table WITHOUT ROWID. A table with rowids has none.
SELECT c.name, iif(i.cid = -1, 'INTEGER', c.type), c.`notnull`, c.dflt_value IS NOT NULL, c.hidden, 0
FROM pragma_index_xinfo(?1) i LEFT JOIN pragma_table_xinfo(?2) c ON c.cid = i.cid ORDER BY i.seqno

-- name: ids_accounted_for
SELECT (SELECT count(*) FROM biz_outbox_event) + (SELECT count(*) FROM biz_outbox_event_archive)
       + (SELECT CAST(total(value) AS INTEGER) FROM waybill_counter WHERE name IN ('purged', 'dropped'))

-- name: add_sequence
INSERT INTO sqlite_sequence (name, seq) SELECT ?1, ?2 WHERE NOT EXISTS (SELECT 1 FROM sqlite_sequence WHERE name = ?1)

-- name: raise_sequence
UPDATE sqlite_sequence SET seq = max(seq, ?2) WHERE name = ?1

-- name: add_definition
-- A view, a virtual table or a trigger. SQLite can't open a file with a trigger whose table is gone.
INSERT INTO sqlite_schema (type, name, tbl_name, rootpage, sql) SELECT ?1, ?2, ?3, 0, ?4
WHERE ?1 <> 'trigger' OR EXISTS (SELECT 1 FROM sqlite_schema WHERE name = ?3 COLLATE NOCASE AND type <> 'trigger')

-- name: create_salvage_loss
-- The rowids that salvages have lost. An id is NULL where it is not known, and `key` is an event's number, if known.
CREATE TABLE IF NOT EXISTS waybill_salvage_loss (
    salvage_time INTEGER NOT NULL,
    table_name   TEXT    NOT NULL,
    first_id     INTEGER,
    last_id      INTEGER,
    key          TEXT
)

-- name: add_salvage_loss
INSERT INTO waybill_salvage_loss VALUES (?1, ?2, ?3, ?4, nullif(?5, ''))

-- name: forget_salvage_loss
DELETE FROM waybill_salvage_loss WHERE salvage_time = ?1 AND table_name = ?2

-- name: forget_old_salvages
-- Keeps the rows of the last ?1.
DELETE FROM waybill_salvage_loss
WHERE salvage_time <= (SELECT DISTINCT salvage_time FROM waybill_salvage_loss ORDER BY 1 DESC LIMIT 1 OFFSET ?1)

-- name: salvage_losses
SELECT first_id, last_id FROM waybill_salvage_loss WHERE salvage_time = ?1 AND table_name = ?2 ORDER BY 1

-- name: last_salvage_loss
SELECT max(last_id) FROM waybill_salvage_loss WHERE salvage_time = ?1 AND table_name = ?2

-- name: next_salvage_time
-- ?1, or the next time that no earlier salvage has: a device's clock starts again at each boot.
SELECT max(?1, coalesce(max(salvage_time) + 1, ?1)) FROM waybill_salvage_loss

-- name: zeroed_events
-- The last overflow page of a row has no link that could be wrong, and ends with update_time. A NUL alone is no damage,
-- since programs in C may store a text's terminator. But the table takes no text that is not JSON.
SELECT rowid FROM {table} WHERE update_time = 0 AND (instr(event_payload, char(0)) OR instr({headers}, char(0)))
    AND NOT (json_valid(event_payload) AND json_valid(coalesce({headers}, '0')))
