-- The service's own tables. Waybill does not alter them.
CREATE TABLE IF NOT EXISTS biz_message_event (
    id BIGINT UNSIGNED NOT NULL COMMENT '主键ID',
    event_no VARCHAR(64) NOT NULL COMMENT '事件编号',
    event_type VARCHAR(64) NOT NULL COMMENT '事件类型',
    biz_type VARCHAR(64) NOT NULL COMMENT '业务类型',
    biz_id VARCHAR(64) NOT NULL COMMENT '业务ID',
    event_source VARCHAR(64) NOT NULL COMMENT '事件来源',
    event_payload JSON NOT NULL COMMENT '事件内容',
    event_status TINYINT NOT NULL DEFAULT 0 COMMENT '事件状态：0待处理，1处理中，2处理成功，3处理失败，4已取消',
    retry_count INT NOT NULL DEFAULT 0 COMMENT '已重试次数',
    max_retry_count INT NOT NULL DEFAULT 3 COMMENT '最大重试次数',
    next_retry_time DATETIME DEFAULT NULL COMMENT '下次重试时间',
    last_handle_time DATETIME DEFAULT NULL COMMENT '最后处理时间',
    success_time DATETIME DEFAULT NULL COMMENT '处理成功时间',
    fail_reason VARCHAR(1000) DEFAULT NULL COMMENT '失败原因',
    trace_id VARCHAR(128) DEFAULT NULL COMMENT '链路追踪ID',
    remark VARCHAR(500) DEFAULT NULL COMMENT '备注',
    version INT NOT NULL DEFAULT 0 COMMENT '版本号',
    deleted TINYINT NOT NULL DEFAULT 0 COMMENT '删除标识：0未删除，1已删除',
    create_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP COMMENT '创建时间',
    update_time DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP COMMENT '更新时间',
    PRIMARY KEY (id),
    UNIQUE KEY uk_event_no (event_no),
    KEY idx_status_retry_time (event_status, next_retry_time, retry_count),
    KEY idx_biz_type_biz_id (biz_type, biz_id),
    KEY idx_event_type_create_time (event_type, create_time),
    KEY idx_trace_id (trace_id),
    KEY idx_create_time (create_time)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COMMENT='业务消息事件表';

CREATE TABLE IF NOT EXISTS biz_invoice (
    id BIGINT UNSIGNED NOT NULL PRIMARY KEY,
    order_id VARCHAR(64) NOT NULL,
    amount DECIMAL(12, 2) NOT NULL
);
