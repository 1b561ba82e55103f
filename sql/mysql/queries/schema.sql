-- Migrations, and what the database says of itself.

-- name: create_version_table
-- Which numbered migrations have run here.
CREATE TABLE IF NOT EXISTS waybill_schema (
    version INT NOT NULL PRIMARY KEY,
    name VARCHAR(64) NOT NULL,
    applied DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4

-- name: schema_version
SELECT COALESCE(MAX(version), 0) FROM waybill_schema

-- name: record_migration
INSERT IGNORE INTO waybill_schema (version, name) VALUES (?, ?)

-- name: full_indexes
-- The rest of the seed's set (the tables have idx_create_time, for `rollup`).
ALTER TABLE biz_outbox_event ADD KEY idx_status_lock_until (publish_status, lock_until);
ALTER TABLE biz_outbox_event ADD KEY idx_event_type_create_time (event_type, create_time);
ALTER TABLE biz_outbox_event ADD KEY idx_topic_create_time (topic, create_time);
ALTER TABLE biz_outbox_event ADD KEY idx_trace_id (trace_id);

-- name: has_table
SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name = ?

-- name: table_collation
SELECT table_collation FROM information_schema.tables
WHERE table_schema = DATABASE() AND table_name = ?

-- name: table_columns
-- ? table: name, type, collation or NULL, longest text in characters, may be NULL. Types are in small letters, but for
-- the values of an ENUM.
SELECT column_name, column_type, collation_name, COALESCE(character_maximum_length, 0), is_nullable = 'YES'
FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = ?
ORDER BY ordinal_position

-- name: table_indexes
-- ? table: index, unique, its columns in order.
SELECT index_name, non_unique = 0, column_name
FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = ?
ORDER BY index_name, seq_in_index

-- name: index_columns
-- ? table: its indexes with their columns in order.
SELECT index_name, GROUP_CONCAT(column_name ORDER BY seq_in_index)
FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = ?
GROUP BY index_name

-- name: session_facts
-- The session's isolation and time zone, and what other programs begin with. Each server reads its own comment.
SELECT /*!80000 @@session.transaction_isolation *//*M! @@session.tx_isolation */, @@session.time_zone,
       @@global.time_zone, @@global.sql_mode

-- name: server_time
SELECT UTC_TIMESTAMP(6)
