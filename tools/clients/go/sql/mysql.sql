CREATE TABLE IF NOT EXISTS waybill_schema (
    version INT NOT NULL PRIMARY KEY,
    name VARCHAR(64) NOT NULL,
    applied DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6))
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4;

CREATE TABLE IF NOT EXISTS biz_outbox_event (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    event_no VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_id VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_version INT NOT NULL DEFAULT 1,
    event_source VARCHAR(64) NOT NULL,
    publish_channel VARCHAR(32) COLLATE utf8mb4_0900_bin NOT NULL,
    topic VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    routing_key VARCHAR(128) DEFAULT NULL,
    event_payload LONGTEXT NOT NULL,
    event_headers LONGTEXT DEFAULT NULL,
    publish_status TINYINT NOT NULL DEFAULT 0,
    retry_count INT NOT NULL DEFAULT 0,
    max_retry_count INT NOT NULL DEFAULT 40,
    next_retry_time DATETIME(6) DEFAULT NULL,
    locked_by VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    lock_until DATETIME(6) DEFAULT NULL,
    last_publish_time DATETIME(6) DEFAULT NULL,
    published_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL DEFAULT 0,
    deleted TINYINT NOT NULL DEFAULT 0,
    create_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    update_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)) ON UPDATE CURRENT_TIMESTAMP(6),
    PRIMARY KEY (id),
    UNIQUE KEY uk_event_no (event_no),
    KEY idx_status_retry_time (publish_status, next_retry_time),
    KEY idx_aggregate (aggregate_type, aggregate_id, publish_status)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (1, '0001_outbox');

CREATE TABLE IF NOT EXISTS biz_outbox_event_archive (
    id BIGINT UNSIGNED NOT NULL,
    event_no VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_id VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_version INT NOT NULL,
    event_source VARCHAR(64) NOT NULL,
    publish_channel VARCHAR(32) COLLATE utf8mb4_0900_bin NOT NULL,
    topic VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    routing_key VARCHAR(128) DEFAULT NULL,
    event_payload LONGTEXT NOT NULL,
    event_headers LONGTEXT DEFAULT NULL,
    publish_status TINYINT NOT NULL,
    retry_count INT NOT NULL,
    max_retry_count INT NOT NULL,
    next_retry_time DATETIME(6) DEFAULT NULL,
    locked_by VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    lock_until DATETIME(6) DEFAULT NULL,
    last_publish_time DATETIME(6) DEFAULT NULL,
    published_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL,
    deleted TINYINT NOT NULL,
    create_time DATETIME(6) NOT NULL,
    update_time DATETIME(6) NOT NULL,
    archive_time DATETIME(6) NOT NULL,
    PRIMARY KEY (id),
    UNIQUE KEY uk_archive_event_no (event_no),
    KEY idx_archive_update_time (update_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (2, '0002_archive');

CREATE TABLE IF NOT EXISTS biz_event_inbox (
    consumer VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_no VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    consume_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    PRIMARY KEY (consumer, event_no),
    KEY idx_inbox_consume_time (consume_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (3, '0003_inbox');

CREATE TABLE IF NOT EXISTS waybill_counter (
    name VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL PRIMARY KEY,
    value BIGINT NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_note (
    name VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL PRIMARY KEY,
    value LONGTEXT NOT NULL
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_lock (
    name BINARY(16) NOT NULL PRIMARY KEY
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (4, '0004_books');

CREATE TABLE IF NOT EXISTS biz_event_stat (
    stat_date DATE NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    publish_status TINYINT NOT NULL,
    event_count BIGINT NOT NULL,
    purged_count BIGINT NOT NULL DEFAULT 0,
    update_time DATETIME(6) NOT NULL,
    PRIMARY KEY (stat_date, event_type, publish_status),
    KEY idx_stat_status (publish_status, stat_date)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_stat_day (
    stat_date DATE NOT NULL PRIMARY KEY
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

ALTER TABLE biz_outbox_event ADD KEY idx_create_time (create_time);

ALTER TABLE biz_outbox_event_archive ADD KEY idx_archive_create_time (create_time);

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (5, '0005_stat');

CREATE TABLE IF NOT EXISTS biz_message_event (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    event_no VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    biz_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    biz_id VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_source VARCHAR(64) NOT NULL,
    event_payload LONGTEXT NOT NULL,
    event_status TINYINT NOT NULL DEFAULT 0,
    retry_count INT NOT NULL DEFAULT 0,
    max_retry_count INT NOT NULL DEFAULT 40,
    next_retry_time DATETIME(6) DEFAULT NULL,
    last_handle_time DATETIME(6) DEFAULT NULL,
    success_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL DEFAULT 0,
    deleted TINYINT NOT NULL DEFAULT 0,
    create_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    update_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)) ON UPDATE CURRENT_TIMESTAMP(6),
    PRIMARY KEY (id),
    UNIQUE KEY uk_event_no (event_no),
    KEY idx_status_retry_time (event_status, next_retry_time, retry_count),
    KEY idx_biz_type_biz_id (biz_type, biz_id),
    KEY idx_event_type_create_time (event_type, create_time),
    KEY idx_trace_id (trace_id),
    KEY idx_create_time (create_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (6, '0006_message');

CREATE TABLE IF NOT EXISTS biz_message_event_archive (
    id BIGINT UNSIGNED NOT NULL,
    event_no VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    biz_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    biz_id VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_source VARCHAR(64) NOT NULL,
    event_payload LONGTEXT NOT NULL,
    event_status TINYINT NOT NULL,
    retry_count INT NOT NULL,
    max_retry_count INT NOT NULL,
    next_retry_time DATETIME(6) DEFAULT NULL,
    last_handle_time DATETIME(6) DEFAULT NULL,
    success_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL,
    deleted TINYINT NOT NULL,
    create_time DATETIME(6) NOT NULL,
    update_time DATETIME(6) NOT NULL,
    archive_time DATETIME(6) NOT NULL,
    PRIMARY KEY (id),
    UNIQUE KEY uk_archive_event_no (event_no),
    KEY idx_archive_update_time (update_time),
    KEY idx_archive_create_time (create_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS biz_message_stat (
    stat_date DATE NOT NULL,
    event_type VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_status TINYINT NOT NULL,
    event_count BIGINT NOT NULL,
    purged_count BIGINT NOT NULL DEFAULT 0,
    update_time DATETIME(6) NOT NULL,
    PRIMARY KEY (stat_date, event_type, event_status),
    KEY idx_stat_status (event_status, stat_date)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_message_stat_day (
    stat_date DATE NOT NULL PRIMARY KEY
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (7, '0007_message_archive');

CREATE TABLE IF NOT EXISTS waybill_attempt (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    event_table VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    attempt_time DATETIME(6) NOT NULL,
    outcome VARCHAR(16) COLLATE utf8mb4_0900_bin NOT NULL,
    route VARCHAR(1000) NOT NULL,
    took BIGINT NOT NULL,
    reason VARCHAR(1000) NOT NULL,
    PRIMARY KEY (id),
    KEY idx_attempt_event (event_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (8, '0008_attempt');

ALTER TABLE biz_outbox_event ADD KEY idx_deleted_create_time (deleted, create_time);

INSERT IGNORE INTO waybill_schema (version, name)
VALUES (9, '0009_deleted_time');

INSERT IGNORE INTO waybill_lock (name)
WITH RECURSIVE step (n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM step WHERE n < 63)
SELECT UNHEX(RPAD(LPAD(HEX(64 * a.n + b.n), 3, '0'), 32, '0')) FROM step AS a, step AS b;

INSERT INTO waybill_note (name, value)
SELECT 'rules', replace('{"batch":{"origin":"preset","value":"100..1000"},"dead-head":{"origin":"preset","value":"block"},"idle-poll":{"origin":"preset","value":"1s"},"order":{"origin":"preset","value":"aggregate"},"preset":{"origin":"init","value":"production"},"purge-after":{"origin":"preset","value":"7d"},"retry":{"origin":"preset","value":"exponential:500ms,1.5,6h<semicolon>attempts=40"},"write-once":{"origin":"preset","value":"yes"}}', '<semicolon>', CONVERT(X'3B' USING utf8mb4))
FROM (SELECT 1 AS one) AS once
WHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN ('rules', 'table of waybill_message_delivery'))
  AND NOT EXISTS (SELECT 1 FROM biz_outbox_event_archive)
  AND NOT EXISTS (SELECT 1 FROM biz_outbox_event);

INSERT INTO waybill_note (name, value)
SELECT 'former attempts', 'none'
FROM (SELECT 1 AS one) AS once
WHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN ('former attempts', 'table of waybill_message_delivery'))
  AND NOT EXISTS (SELECT 1 FROM biz_outbox_event);

INSERT INTO waybill_note (name, value)
SELECT 'rules of biz_message_event', replace('{"batch":{"origin":"preset","value":"100..1000"},"dead-head":{"origin":"preset","value":"block"},"idle-poll":{"origin":"preset","value":"1s"},"order":{"origin":"preset","value":"aggregate"},"preset":{"origin":"init","value":"production"},"retry":{"origin":"preset","value":"exponential:500ms,1.5,6h<semicolon>attempts=40"}}', '<semicolon>', CONVERT(X'3B' USING utf8mb4))
FROM (SELECT 1 AS one) AS once
WHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN ('rules of biz_message_event', 'table of waybill_message_delivery'))
  AND NOT EXISTS (SELECT 1 FROM biz_message_event_archive)
  AND NOT EXISTS (SELECT 1 FROM biz_message_event);

INSERT INTO waybill_note (name, value)
SELECT 'former attempts of biz_message_event', 'none'
FROM (SELECT 1 AS one) AS once
WHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN ('former attempts of biz_message_event', 'table of waybill_message_delivery'))
  AND NOT EXISTS (SELECT 1 FROM biz_message_event);

INSERT INTO waybill_note (name, value)
SELECT 'maker of biz_message_event', 'waybill'
FROM (SELECT 1 AS one) AS once
WHERE NOT EXISTS (SELECT 1 FROM waybill_note WHERE name IN ('maker of biz_message_event', 'table of waybill_message_delivery'))
  AND NOT EXISTS (SELECT 1 FROM biz_message_event);

CREATE TABLE IF NOT EXISTS waybill_message_delivery (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    event_no VARCHAR(255) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_type VARCHAR(255) COLLATE utf8mb4_0900_bin NOT NULL,
    aggregate_id VARCHAR(255) COLLATE utf8mb4_0900_bin NOT NULL,
    event_type VARCHAR(255) COLLATE utf8mb4_0900_bin NOT NULL,
    event_version INT NOT NULL,
    event_source VARCHAR(255) NOT NULL,
    publish_channel VARCHAR(255) COLLATE utf8mb4_0900_bin NOT NULL,
    topic VARCHAR(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    routing_key VARCHAR(255) DEFAULT NULL,
    publish_status TINYINT NOT NULL,
    retry_count INT NOT NULL,
    max_retry_count INT NOT NULL,
    next_retry_time DATETIME(6) DEFAULT NULL,
    locked_by VARCHAR(128) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    lock_until DATETIME(6) DEFAULT NULL,
    last_publish_time DATETIME(6) DEFAULT NULL,
    published_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL,
    deleted TINYINT NOT NULL DEFAULT 0,
    create_time DATETIME(6) NOT NULL,
    update_time DATETIME(6) NOT NULL,
    PRIMARY KEY (id),
    KEY idx_status_retry_time (publish_status, next_retry_time),
    KEY idx_aggregate (aggregate_type, aggregate_id, publish_status)
) ENGINE=InnoDB ROW_FORMAT=DYNAMIC DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

INSERT INTO waybill_note (name, value)
VALUES ('table of waybill_message_delivery', 'biz_message_event')
ON DUPLICATE KEY UPDATE value = VALUES(value);

CREATE TABLE IF NOT EXISTS waybill_subscription (
    id BIGINT NOT NULL AUTO_INCREMENT,
    event_table VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    name VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    catching_up TINYINT NOT NULL,
    state TEXT NOT NULL,
    definition MEDIUMTEXT NOT NULL,
    PRIMARY KEY (id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_subscription_mark (
    event_table VARCHAR(64) COLLATE utf8mb4_0900_bin NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    takers MEDIUMTEXT NOT NULL,
    PRIMARY KEY (event_table, event_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_subscription_queue (
    subscription BIGINT NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    queued BIGINT NOT NULL,
    PRIMARY KEY (subscription, event_id),
    KEY idx_queue_age (subscription, queued),
    KEY idx_queue_event (event_id)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;

CREATE TABLE IF NOT EXISTS waybill_subscription_held (
    subscription BIGINT NOT NULL,
    event_id BIGINT UNSIGNED NOT NULL,
    aggregate BIGINT NOT NULL,
    due BIGINT NOT NULL,
    dead TINYINT NOT NULL,
    attempts INT NOT NULL,
    queued BIGINT NOT NULL,
    changed BIGINT NOT NULL,
    reason VARCHAR(1000) NOT NULL,
    PRIMARY KEY (event_id, subscription),
    KEY idx_held_event (subscription, event_id),
    KEY idx_held_due (subscription, due, event_id),
    KEY idx_held_aggregate (subscription, aggregate, dead, event_id),
    KEY idx_held_age (subscription, queued)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_ai_ci;
