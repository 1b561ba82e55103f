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
-- The rest of the seed's set (the tables have idx_create_time already).
ALTER TABLE biz_outbox_event ADD KEY idx_status_lock_until (publish_status, lock_until);
ALTER TABLE biz_outbox_event ADD KEY idx_event_type_create_time (event_type, create_time);
ALTER TABLE biz_outbox_event ADD KEY idx_topic_create_time (topic, create_time);
ALTER TABLE biz_outbox_event ADD KEY idx_trace_id (trace_id);

-- name: table_collation
SELECT table_collation FROM information_schema.tables
WHERE table_schema = DATABASE() AND table_name = ?

-- name: table_columns
-- ? table: name, type, collation or NULL, longest text in characters, may be NULL, no place in the primary key (its
-- index says that), is AUTO_INCREMENT, is set at each UPDATE, the type for a definition, is generated. The invisible
-- insert_time that release 0.6.0 added counts as generated, so that the archive does not ask for it.
SELECT column_name, column_type, collation_name, COALESCE(character_maximum_length, 0), is_nullable = 'YES', 0,
       extra LIKE '%auto_increment%', extra LIKE '%on update%', column_type,
       extra LIKE '% GENERATED%' OR (column_name = 'insert_time' AND extra LIKE '%INVISIBLE%')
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

-- name: set_session
-- All that our statements rely on, whatever the server's defaults and its init_connect say. sql_mode: dates and ids
-- that other sessions could write must be copied as they are, to the archive or to a delivery table.
SET time_zone = '+00:00', autocommit = 1, completion_type = 'NO_CHAIN', innodb_lock_wait_timeout = {lock_wait},
    lock_wait_timeout = CAST(LEAST(@@lock_wait_timeout, {table_wait}) AS UNSIGNED),
    sql_mode =
    'STRICT_TRANS_TABLES,NO_ENGINE_SUBSTITUTION,ERROR_FOR_DIVISION_BY_ZERO,ALLOW_INVALID_DATES,NO_AUTO_VALUE_ON_ZERO',
    sql_safe_updates = 0, sql_select_limit = 18446744073709551615, sql_big_selects = 1, sql_auto_is_null = 0,
    unique_checks = 1, character_set_client = utf8mb4, character_set_results = utf8mb4,
    collation_connection = IF(@@character_set_connection = 'utf8mb4', @@collation_connection, 'utf8mb4_general_ci')

-- name: callers_session
-- First utf8mb4, or another character set that text passes on its way to a table or back.
SELECT COALESCE(NULLIF(@@character_set_client, 'utf8mb4'), NULLIF(@@character_set_connection, 'utf8mb4'),
                NULLIF(NULLIF(@@character_set_results, 'binary'), ''), 'utf8mb4'),
       @@max_allowed_packet

-- name: callers_tables
-- Two queries in one round trip.
SELECT ({schema_version}), ({zone_note})

-- name: galera_switch
-- No row on a server that was built without Galera.
SHOW SESSION VARIABLES LIKE 'wsrep_on'

-- name: logs_statements
SELECT @@log_bin AND @@binlog_format = 'STATEMENT'

-- name: session_facts
-- The session's isolation and time zone, and what other programs begin with. Each server reads its own comment.
SELECT /*!80000 @@session.transaction_isolation *//*M! @@session.tx_isolation */, @@session.time_zone,
       @@global.time_zone, @@global.sql_mode

-- name: server_time
SELECT UTC_TIMESTAMP(6)

-- name: show_table
SHOW CREATE TABLE `{table}`
