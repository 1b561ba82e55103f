-- ?1 id. What delivery counts and compares becomes what an Event can hold, with room to count on. The version of an
-- event in progress becomes that of its token: its lower 32 bits.
UPDATE biz_outbox_event
SET version = iif(publish_status <> 1 AND version << 32 >> 32 = 2147483647, 0, version << 32 >> 32),
    retry_count = max(-2147483648, min(CAST(retry_count AS INTEGER), 2147483646)),
    max_retry_count = max(-2147483648, min(CAST(max_retry_count AS INTEGER), 2147483647)),
    locked_by = iif(publish_status = 1, coalesce(CAST(locked_by AS TEXT), ''), locked_by)
WHERE id = ?1
