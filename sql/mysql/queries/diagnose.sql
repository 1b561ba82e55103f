-- What `doctor` looks for, and rows of odd types.

-- name: count_expired
-- In progress, and the lease ran out long ago.
SELECT COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 1 AND deleted = 0 AND lock_until <= UTC_TIMESTAMP(6) - INTERVAL 5 MINUTE

-- name: count_leaseless
-- In progress without a lease: only a foreign writer does that, and nobody takes such a row back by itself.
SELECT COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
WHERE publish_status = 1 AND deleted = 0 AND lock_until IS NULL

-- name: odd_rows
-- The highest id, and how many rows have a status that is none.
SELECT MAX(id), (SELECT COUNT(*) FROM biz_outbox_event FORCE INDEX (idx_status_retry_time)
                 WHERE (publish_status < 0 OR publish_status > 4) AND deleted = 0)
FROM biz_outbox_event

-- name: old_transactions
-- Transactions of anybody that are older than a minute: how many, and the oldest one's age and connection. trx_started
-- is in the time zone of the server's machine, whatever time_zone says.
SELECT COUNT(*) OVER (), TIMESTAMPDIFF(SECOND, trx_started, there.moment), trx_mysql_thread_id
FROM information_schema.innodb_trx
CROSS JOIN (SELECT CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM') AS moment) AS there
WHERE trx_started < there.moment - INTERVAL 1 MINUTE
ORDER BY trx_started LIMIT 1

-- name: write_settings
-- Whether sessions are read-only, and whether a commit waits for the disk. Aurora sets only innodb_read_only.
SELECT CONCAT(@@read_only) NOT IN ('0', 'OFF') OR @@innodb_read_only
           OR /*!80000 @@transaction_read_only *//*M! @@tx_read_only */,
       @@innodb_flush_log_at_trx_commit IN (1, 3)

-- name: server_variables
-- This and the next: names differ between servers and come with plugins, so none is asked for by name.
SHOW GLOBAL VARIABLES

-- name: server_status
SHOW GLOBAL STATUS

-- name: replica_status
SHOW REPLICA STATUS

-- name: table_engine
-- ? table: its engine, and whether that has transactions.
SELECT engine, transactions FROM information_schema.tables JOIN information_schema.engines USING (engine)
WHERE table_schema = DATABASE() AND table_name = ?

-- name: grant_names
-- Database and account, quoted for a GRANT. A user's name may hold an @, a host's can't.
SELECT CONCAT('`', REPLACE(DATABASE(), '`', '``'), '`'),
       CONCAT('`', REGEXP_REPLACE(REPLACE(CURRENT_USER(), '`', '``'), '@(?!.*@)', '`@`'), '`')

-- name: may_select
-- This and the next three are only prepared, for the server to check the right that is their first word.
SELECT 1 FROM `{table}` LIMIT 0

-- name: may_insert
INSERT INTO `{table}` () VALUES ()

-- name: may_update
UPDATE `{table}` SET `{column}` = NULL LIMIT 0

-- name: may_delete
DELETE FROM `{table}` LIMIT 0

-- name: null_rows
-- How many, and one's number. Only asked where a tool has taken NOT NULL away.
SELECT COUNT(*), MIN(event_no) FROM {table} WHERE {column} IS NULL

-- name: repeated_numbers
-- How many, and one of them. Only asked where a tool has taken the unique key away.
SELECT COUNT(*), MIN(event_no) FROM (SELECT event_no FROM {table} GROUP BY event_no HAVING COUNT(*) > 1) AS repeated

-- name: highest_id
SELECT MAX(id) FROM {table}
