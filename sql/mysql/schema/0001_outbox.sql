-- Columns, defaults and names of the seed's biz_outbox_event; times are UTC with microseconds. Keys compare byte by
-- byte ({exact}): 'A' is not 'a', and 'a' is not 'a '. The server gives ids where the writer gives none, as waybill.
-- No writer sets insert_time, and `SELECT *` leaves it out. It shows when a writer's own ids reverse an aggregate.
-- Both servers read the comment in its line, which hides the word from Druid's parser.
CREATE TABLE IF NOT EXISTS biz_outbox_event (
    id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT,
    event_no VARCHAR(64) COLLATE {exact} NOT NULL,
    aggregate_type VARCHAR(64) COLLATE {exact} NOT NULL,
    aggregate_id VARCHAR(64) COLLATE {exact} NOT NULL,
    event_type VARCHAR(64) COLLATE {exact} NOT NULL,
    event_version INT NOT NULL DEFAULT 1,
    event_source VARCHAR(64) NOT NULL,
    publish_channel VARCHAR(32) COLLATE {exact} NOT NULL,
    topic VARCHAR(128) COLLATE {exact} DEFAULT NULL,
    routing_key VARCHAR(128) DEFAULT NULL,
    event_payload {json} NOT NULL,
    event_headers {json} DEFAULT NULL,
    publish_status TINYINT NOT NULL DEFAULT 0,
    retry_count INT NOT NULL DEFAULT 0,
    max_retry_count INT NOT NULL DEFAULT 40,
    next_retry_time DATETIME(6) DEFAULT NULL,
    locked_by VARCHAR(128) COLLATE {exact} DEFAULT NULL,
    lock_until DATETIME(6) DEFAULT NULL,
    last_publish_time DATETIME(6) DEFAULT NULL,
    published_time DATETIME(6) DEFAULT NULL,
    fail_reason VARCHAR(1000) DEFAULT NULL,
    trace_id VARCHAR(128) COLLATE {exact} DEFAULT NULL,
    remark VARCHAR(500) DEFAULT NULL,
    version INT NOT NULL DEFAULT 0,
    deleted TINYINT NOT NULL DEFAULT 0,
    create_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)),
    update_time DATETIME(6) NOT NULL DEFAULT (UTC_TIMESTAMP(6)) ON UPDATE CURRENT_TIMESTAMP(6),
    insert_time DATETIME(6) DEFAULT CURRENT_TIMESTAMP(6) /*! INVISIBLE */,
    PRIMARY KEY (id),
    UNIQUE KEY uk_event_no (event_no),
    KEY idx_status_retry_time (publish_status, next_retry_time{claim_key}),
    KEY idx_aggregate (aggregate_type, aggregate_id, publish_status)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE={collation};
