-- Bytes sort behind all text, so this is one step into each index.
SELECT EXISTS (SELECT 1 FROM biz_outbox_event WHERE event_no >= x'')
    OR EXISTS (SELECT 1 FROM biz_outbox_event_archive WHERE event_no >= x'')
