PRAGMA auto_vacuum = incremental;

SAVEPOINT waybill_init;

CREATE TABLE IF NOT EXISTS waybill_schema (
    version INTEGER PRIMARY KEY,
    name    TEXT    NOT NULL,
    applied INTEGER NOT NULL
);

CREATE TABLE biz_outbox_event (
    id                INTEGER PRIMARY KEY AUTOINCREMENT,
    event_no          TEXT    NOT NULL CHECK (length(event_no) BETWEEN 1 AND 64),
    aggregate_type    TEXT    NOT NULL CHECK (length(aggregate_type) BETWEEN 1 AND 64),
    aggregate_id      TEXT    NOT NULL CHECK (length(aggregate_id) BETWEEN 1 AND 64),
    event_type        TEXT    NOT NULL CHECK (length(event_type) BETWEEN 1 AND 64),
    event_version     INTEGER NOT NULL DEFAULT 1,
    event_source      TEXT    NOT NULL CHECK (length(event_source) BETWEEN 1 AND 64),
    publish_channel   TEXT    NOT NULL CHECK (length(publish_channel) BETWEEN 1 AND 32),
    topic             TEXT             CHECK (length(topic) <= 128),
    routing_key       TEXT             CHECK (length(routing_key) <= 128),
    event_payload     TEXT    NOT NULL CHECK (json_valid(event_payload)),
    event_headers     TEXT             CHECK (json_type(event_headers) = 'object'),
    publish_status    INTEGER NOT NULL DEFAULT 0 CHECK (publish_status BETWEEN 0 AND 4),
    retry_count       INTEGER NOT NULL DEFAULT 0,
    max_retry_count   INTEGER NOT NULL DEFAULT 40,
    next_retry_time   INTEGER          CHECK (typeof(next_retry_time) IN ('integer', 'null')),
    locked_by         TEXT,
    lock_until        INTEGER          CHECK (typeof(lock_until) IN ('integer', 'null')),
    last_publish_time INTEGER,
    published_time    INTEGER,
    fail_reason       TEXT,
    trace_id          TEXT             CHECK (length(trace_id) <= 128),
    remark            TEXT             CHECK (length(remark) <= 500),
    version           INTEGER NOT NULL DEFAULT 0,
    deleted           INTEGER NOT NULL DEFAULT 0,
    create_time       INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))
                              CHECK (typeof(create_time) = 'integer'),
    update_time       INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))
                              CHECK (typeof(update_time) = 'integer')
);

CREATE UNIQUE INDEX uk_event_no ON biz_outbox_event (event_no);

CREATE INDEX idx_outbox_new ON biz_outbox_event (publish_status, deleted, next_retry_time)
    WHERE publish_status = 0 AND deleted = 0;

CREATE INDEX idx_outbox_lease ON biz_outbox_event (publish_status, deleted, lock_until)
    WHERE publish_status = 1 AND deleted = 0;

CREATE INDEX idx_outbox_failed ON biz_outbox_event (publish_status, deleted, next_retry_time)
    WHERE publish_status = 3 AND deleted = 0;

CREATE INDEX idx_outbox_aside ON biz_outbox_event (publish_status, deleted)
    WHERE publish_status = 4 OR deleted <> 0;

INSERT INTO waybill_schema (version, name, applied)
VALUES (1, '0001_outbox', unixepoch() * 1000000);

CREATE TABLE biz_outbox_event_archive (
    id                INTEGER PRIMARY KEY,
    event_no          TEXT    NOT NULL,
    aggregate_type    TEXT    NOT NULL,
    aggregate_id      TEXT    NOT NULL,
    event_type        TEXT    NOT NULL,
    event_version     INTEGER NOT NULL,
    event_source      TEXT    NOT NULL,
    publish_channel   TEXT    NOT NULL,
    topic             TEXT,
    routing_key       TEXT,
    event_payload     TEXT    NOT NULL,
    event_headers     TEXT,
    publish_status    INTEGER NOT NULL,
    retry_count       INTEGER NOT NULL,
    max_retry_count   INTEGER NOT NULL,
    next_retry_time   INTEGER,
    locked_by         TEXT,
    lock_until        INTEGER,
    last_publish_time INTEGER,
    published_time    INTEGER,
    fail_reason       TEXT,
    trace_id          TEXT,
    remark            TEXT,
    version           INTEGER NOT NULL,
    deleted           INTEGER NOT NULL,
    create_time       INTEGER NOT NULL,
    update_time       INTEGER NOT NULL,
    archive_time      INTEGER NOT NULL
);

CREATE UNIQUE INDEX uk_archive_event_no ON biz_outbox_event_archive (event_no);

CREATE INDEX idx_archive_update_time ON biz_outbox_event_archive (update_time);

INSERT INTO waybill_schema (version, name, applied)
VALUES (2, '0002_archive', unixepoch() * 1000000);

CREATE TABLE biz_event_inbox (
    consumer     TEXT    NOT NULL CHECK (length(consumer) BETWEEN 1 AND 64),
    event_no     TEXT    NOT NULL CHECK (length(event_no) BETWEEN 1 AND 64),
    consume_time INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER)),
    PRIMARY KEY (consumer, event_no)
) WITHOUT ROWID;

CREATE INDEX idx_inbox_consume_time ON biz_event_inbox (consume_time);

INSERT INTO waybill_schema (version, name, applied)
VALUES (3, '0003_inbox', unixepoch() * 1000000);

CREATE TABLE waybill_counter (
    name  TEXT    NOT NULL PRIMARY KEY,
    value INTEGER NOT NULL
) WITHOUT ROWID;

CREATE TABLE waybill_note (
    name  TEXT NOT NULL PRIMARY KEY,
    value TEXT NOT NULL
) WITHOUT ROWID;

INSERT INTO waybill_schema (version, name, applied)
VALUES (4, '0004_books', unixepoch() * 1000000);

CREATE TABLE biz_event_stat (
    stat_date      TEXT    NOT NULL CHECK (stat_date = date(stat_date)),
    event_type     TEXT    NOT NULL,
    publish_status INTEGER NOT NULL,
    event_count    INTEGER NOT NULL,
    purged_count   INTEGER NOT NULL DEFAULT 0,
    update_time    INTEGER NOT NULL,
    PRIMARY KEY (stat_date, event_type, publish_status)
) WITHOUT ROWID;

CREATE INDEX idx_stat_status ON biz_event_stat (publish_status, stat_date);

CREATE TABLE waybill_stat_day (
    stat_date TEXT NOT NULL PRIMARY KEY
) WITHOUT ROWID;

CREATE INDEX idx_archive_create_time ON biz_outbox_event_archive (create_time);

INSERT INTO waybill_schema (version, name, applied)
VALUES (5, '0005_stat', unixepoch() * 1000000);

CREATE TABLE IF NOT EXISTS biz_message_event (
    id               INTEGER PRIMARY KEY AUTOINCREMENT,
    event_no         TEXT    NOT NULL CHECK (length(event_no) BETWEEN 1 AND 64),
    event_type       TEXT    NOT NULL CHECK (length(event_type) BETWEEN 1 AND 64),
    biz_type         TEXT    NOT NULL CHECK (length(biz_type) BETWEEN 1 AND 64),
    biz_id           TEXT    NOT NULL CHECK (length(biz_id) BETWEEN 1 AND 64),
    event_source     TEXT    NOT NULL CHECK (length(event_source) BETWEEN 1 AND 64),
    event_payload    TEXT    NOT NULL CHECK (json_valid(event_payload)),
    event_status     INTEGER NOT NULL DEFAULT 0 CHECK (event_status BETWEEN 0 AND 4),
    retry_count      INTEGER NOT NULL DEFAULT 0,
    max_retry_count  INTEGER NOT NULL DEFAULT 40,
    next_retry_time  INTEGER          CHECK (typeof(next_retry_time) IN ('integer', 'null')),
    last_handle_time INTEGER,
    success_time     INTEGER,
    fail_reason      TEXT,
    trace_id         TEXT             CHECK (length(trace_id) <= 128),
    remark           TEXT             CHECK (length(remark) <= 500),
    version          INTEGER NOT NULL DEFAULT 0,
    deleted          INTEGER NOT NULL DEFAULT 0,
    create_time      INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))
                             CHECK (typeof(create_time) = 'integer'),
    update_time      INTEGER NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000000 AS INTEGER))
                             CHECK (typeof(update_time) = 'integer')
);

CREATE UNIQUE INDEX IF NOT EXISTS uk_message_event_no ON biz_message_event (event_no);

CREATE INDEX IF NOT EXISTS idx_message_status ON biz_message_event (event_status);

CREATE INDEX IF NOT EXISTS idx_message_biz ON biz_message_event (biz_type, biz_id);

INSERT INTO waybill_schema (version, name, applied)
VALUES (6, '0006_message', unixepoch() * 1000000);

CREATE TABLE IF NOT EXISTS biz_message_event_archive (
    id               INTEGER PRIMARY KEY,
    event_no         TEXT    NOT NULL,
    event_type       TEXT    NOT NULL,
    biz_type         TEXT    NOT NULL,
    biz_id           TEXT    NOT NULL,
    event_source     TEXT    NOT NULL,
    event_payload    TEXT    NOT NULL,
    event_status     INTEGER NOT NULL,
    retry_count      INTEGER NOT NULL,
    max_retry_count  INTEGER NOT NULL,
    next_retry_time  INTEGER,
    last_handle_time INTEGER,
    success_time     INTEGER,
    fail_reason      TEXT,
    trace_id         TEXT,
    remark           TEXT,
    version          INTEGER NOT NULL,
    deleted          INTEGER NOT NULL,
    create_time      INTEGER NOT NULL,
    update_time      INTEGER NOT NULL,
    archive_time     INTEGER NOT NULL
);

CREATE UNIQUE INDEX IF NOT EXISTS uk_message_archive_event_no ON biz_message_event_archive (event_no);

CREATE INDEX IF NOT EXISTS idx_message_archive_update_time ON biz_message_event_archive (update_time);

CREATE INDEX IF NOT EXISTS idx_message_archive_create_time ON biz_message_event_archive (create_time);

CREATE TABLE biz_message_stat (
    stat_date    TEXT    NOT NULL CHECK (stat_date = date(stat_date)),
    event_type   TEXT    NOT NULL,
    event_status INTEGER NOT NULL,
    event_count  INTEGER NOT NULL,
    purged_count INTEGER NOT NULL DEFAULT 0,
    update_time  INTEGER NOT NULL,
    PRIMARY KEY (stat_date, event_type, event_status)
) WITHOUT ROWID;

CREATE INDEX idx_message_stat_status ON biz_message_stat (event_status, stat_date);

CREATE TABLE waybill_message_stat_day (
    stat_date TEXT NOT NULL PRIMARY KEY
) WITHOUT ROWID;

INSERT INTO waybill_schema (version, name, applied)
VALUES (7, '0007_message_archive', unixepoch() * 1000000);

CREATE TABLE IF NOT EXISTS waybill_attempt (
    id           INTEGER PRIMARY KEY AUTOINCREMENT,
    event_table  TEXT    NOT NULL,
    event_id     INTEGER NOT NULL,
    attempt_time INTEGER NOT NULL,
    outcome      TEXT    NOT NULL,
    route        TEXT    NOT NULL,
    took         INTEGER NOT NULL,
    reason       TEXT    NOT NULL
);

CREATE INDEX IF NOT EXISTS idx_attempt_event ON waybill_attempt (event_id);

INSERT INTO waybill_schema (version, name, applied)
VALUES (8, '0008_attempt', unixepoch() * 1000000);

INSERT INTO waybill_note (name, value)
SELECT 'rules', replace('{"batch":{"origin":"preset","value":"100..1000"},"dead-head":{"origin":"preset","value":"block"},"idle-poll":{"origin":"preset","value":"1s"},"order":{"origin":"preset","value":"aggregate"},"preset":{"origin":"init","value":"production"},"purge-after":{"origin":"preset","value":"7d"},"retry":{"origin":"preset","value":"exponential:500ms,1.5,6h<semicolon>attempts=40"},"write-once":{"origin":"preset","value":"yes"}}', '<semicolon>', CAST(X'3B' AS TEXT))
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
SELECT 'rules of biz_message_event', replace('{"batch":{"origin":"preset","value":"100..1000"},"dead-head":{"origin":"preset","value":"block"},"idle-poll":{"origin":"preset","value":"1s"},"order":{"origin":"preset","value":"aggregate"},"preset":{"origin":"init","value":"production"},"retry":{"origin":"preset","value":"exponential:500ms,1.5,6h<semicolon>attempts=40"}}', '<semicolon>', CAST(X'3B' AS TEXT))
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
    id                INTEGER PRIMARY KEY AUTOINCREMENT,
    event_no          TEXT    NOT NULL,
    aggregate_type    TEXT    NOT NULL,
    aggregate_id      TEXT    NOT NULL,
    event_type        TEXT    NOT NULL,
    event_version     INTEGER NOT NULL,
    event_source      TEXT    NOT NULL,
    publish_channel   TEXT    NOT NULL,
    topic             TEXT,
    routing_key       TEXT,
    publish_status    INTEGER NOT NULL,
    retry_count       INTEGER NOT NULL,
    max_retry_count   INTEGER NOT NULL,
    next_retry_time   INTEGER,
    locked_by         TEXT,
    lock_until        INTEGER,
    last_publish_time INTEGER,
    published_time    INTEGER,
    fail_reason       TEXT,
    trace_id          TEXT,
    remark            TEXT,
    version           INTEGER NOT NULL,
    deleted           INTEGER NOT NULL DEFAULT 0,
    create_time       INTEGER NOT NULL,
    update_time       INTEGER NOT NULL
);

CREATE INDEX IF NOT EXISTS idx_waybill_message_delivery_new ON waybill_message_delivery (publish_status, deleted, next_retry_time)
    WHERE publish_status = 0 AND deleted = 0;

CREATE INDEX IF NOT EXISTS idx_waybill_message_delivery_lease ON waybill_message_delivery (publish_status, deleted, lock_until)
    WHERE publish_status = 1 AND deleted = 0;

CREATE INDEX IF NOT EXISTS idx_waybill_message_delivery_failed ON waybill_message_delivery (publish_status, deleted, next_retry_time)
    WHERE publish_status = 3 AND deleted = 0;

CREATE INDEX IF NOT EXISTS idx_waybill_message_delivery_aside ON waybill_message_delivery (publish_status, deleted)
    WHERE publish_status = 4 OR deleted <> 0;

CREATE INDEX IF NOT EXISTS idx_waybill_message_delivery_done ON waybill_message_delivery (publish_status)
    WHERE publish_status = 2;

INSERT INTO waybill_note (name, value)
VALUES ('table of waybill_message_delivery', 'biz_message_event');

CREATE TABLE IF NOT EXISTS waybill_subscription (
    id          INTEGER PRIMARY KEY AUTOINCREMENT,
    event_table TEXT    NOT NULL,
    name        TEXT    NOT NULL,
    catching_up INTEGER NOT NULL,
    state       TEXT    NOT NULL,
    definition  TEXT    NOT NULL
);

CREATE TABLE IF NOT EXISTS waybill_subscription_mark (
    event_table TEXT    NOT NULL,
    event_id    INTEGER NOT NULL,
    takers      TEXT    NOT NULL,
    PRIMARY KEY (event_table, event_id)
) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS waybill_subscription_queue (
    subscription INTEGER NOT NULL,
    event_id     INTEGER NOT NULL,
    queued       INTEGER NOT NULL,
    PRIMARY KEY (subscription, event_id)
) WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS waybill_subscription_held (
    subscription INTEGER NOT NULL,
    event_id     INTEGER NOT NULL,
    aggregate    INTEGER NOT NULL,
    due          INTEGER NOT NULL,
    dead         INTEGER NOT NULL,
    attempts     INTEGER NOT NULL,
    queued       INTEGER NOT NULL,
    changed      INTEGER NOT NULL,
    reason       TEXT    NOT NULL,
    PRIMARY KEY (event_id, subscription)
) WITHOUT ROWID;

CREATE INDEX IF NOT EXISTS idx_held_event ON waybill_subscription_held (subscription, event_id);

CREATE INDEX IF NOT EXISTS idx_held_due ON waybill_subscription_held (subscription, due, event_id);

CREATE INDEX IF NOT EXISTS idx_held_aggregate ON waybill_subscription_held (subscription, aggregate, dead, event_id);

RELEASE waybill_init;

PRAGMA journal_mode = WAL;
