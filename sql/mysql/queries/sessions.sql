-- Other sessions that are in the way. Each row describes one for a message.

-- name: lock_holders
-- ? a table of the user's, or ''. Who has locks on that or on Waybill's tables, the one that has been in its state for
-- longest first. MariaDB leaves performance_schema empty by default.
SELECT CONCAT('connection ', processlist_id, ' (', processlist_user, ')')
FROM performance_schema.threads
WHERE processlist_id <> CONNECTION_ID() AND thread_id IN (
    SELECT owner_thread_id FROM performance_schema.metadata_locks
    WHERE lock_status = 'GRANTED' AND object_schema = DATABASE()
      AND (object_name REGEXP '^(waybill_|biz_(outbox|message|event)_)' OR object_name = ?))
ORDER BY processlist_time DESC LIMIT 3

-- name: open_transactions
-- The query needs the right PROCESS. trx_started is in the time zone of the server's machine.
SELECT CONCAT('connection ', trx_mysql_thread_id, ' (open for ',
              TIMESTAMPDIFF(SECOND, trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')), ' s)')
FROM information_schema.innodb_trx WHERE trx_mysql_thread_id NOT IN (0, CONNECTION_ID()) ORDER BY trx_started LIMIT 3

-- name: stuck_commits
-- ? microseconds. Only the first commit of a group says that it waits for a semi-synchronous replica.
SELECT CONCAT('connection ', id) FROM information_schema.processlist
WHERE db = DATABASE() AND user = SUBSTRING_INDEX(USER(), '@', 1) AND info = 'COMMIT' AND time >= ? DIV 1000000
ORDER BY time DESC LIMIT 1
