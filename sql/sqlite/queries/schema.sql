-- Migrations, and what the database says of itself.

-- name: create_version_table
-- Which numbered migrations have run here.
CREATE TABLE IF NOT EXISTS waybill_schema (
    version INTEGER PRIMARY KEY,
    name    TEXT    NOT NULL,
    applied INTEGER NOT NULL
)

-- name: schema_parts
-- Tables and indexes in the order in which they were made: whether it is an index, its table, its name, its text.
SELECT type = 'index', tbl_name, name, sql FROM sqlite_schema
WHERE sql IS NOT NULL AND name NOT LIKE 'sqlite~_%' ESCAPE '~' ORDER BY rowid

-- name: schema_version
SELECT coalesce(max(version), 0) FROM waybill_schema

-- name: record_migration
INSERT INTO waybill_schema (version, name, applied) VALUES (?1, ?2, ?3)

-- name: full_indexes
-- The seed's whole set (idx_status_retry_time and idx_status_lock_until are served by the partial ones).
CREATE INDEX IF NOT EXISTS idx_aggregate ON biz_outbox_event (aggregate_type, aggregate_id);
CREATE INDEX IF NOT EXISTS idx_event_type_create_time ON biz_outbox_event (event_type, create_time);
CREATE INDEX IF NOT EXISTS idx_topic_create_time ON biz_outbox_event (topic, create_time);
CREATE INDEX IF NOT EXISTS idx_trace_id ON biz_outbox_event (trace_id);
CREATE INDEX IF NOT EXISTS idx_create_time ON biz_outbox_event (create_time);

-- name: has_index
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'index' AND name = ?1)

-- name: has_table
SELECT EXISTS (SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?1)

-- name: table_columns
-- ?1 table: name, type, no collation, no bound on its length, may be NULL, place in the primary key (0: none), and two
-- things that only a server does to a column.
SELECT name, lower(type), NULL, 0, NOT ("notnull" OR pk), pk, 0, 0 FROM pragma_table_info(?1) ORDER BY cid

-- name: table_indexes
-- ?1 table: index, unique and of all rows, its columns in order.
SELECT list.name, list."unique" AND NOT list.partial, info.name
FROM pragma_index_list(?1) AS list JOIN pragma_index_info(list.name) AS info
WHERE NOT list.partial
ORDER BY list.name, info.seqno
