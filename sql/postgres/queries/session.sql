-- A connection's settings, and what it asks of its server.

-- name: set_session
-- {local}: true for one transaction, behind a pooler. All that the statements rely on, whatever the role's and the
-- server's defaults are. The server gives up on a client that is silent within a transaction, and frees its locks.
SELECT set_config(name, value, {local}) FROM (VALUES ('TimeZone', 'UTC'), ('DateStyle', 'ISO'), ('jit', 'off'),
    ('standard_conforming_strings', 'on'), ('default_transaction_isolation', 'read committed'),
    ('lock_timeout', '{lock_wait}'), ('statement_timeout', '{timeout}'),
    ('idle_in_transaction_session_timeout', '{timeout}')) AS settings (name, value)

-- name: set_planner
-- {scans} is off and {plans} generic except for reports: a plan then holds whatever the table's statistics say.
SELECT set_config('enable_seqscan', '{scans}', {local}), set_config('enable_bitmapscan', '{scans}', {local}),
    set_config('enable_hashjoin', '{scans}', {local}), set_config('enable_mergejoin', '{scans}', {local}),
    set_config('plan_cache_mode', 'force_{plans}_plan', {local})

-- name: backend_pid
SELECT pg_backend_pid()

-- name: server_time
SELECT statement_timestamp()

-- name: write_settings
SELECT current_setting('transaction_read_only')::boolean

-- name: has_relation
SELECT to_regclass(quote_ident(?)) IS NOT NULL

-- name: schema_version
SELECT COALESCE(MAX(version), 0) FROM waybill_schema

-- name: create_version_table
CREATE TABLE IF NOT EXISTS waybill_schema (
    version integer PRIMARY KEY, name text NOT NULL, applied timestamptz NOT NULL DEFAULT statement_timestamp());

-- name: full_indexes
-- They serve searches and replays in large tables.
CREATE INDEX IF NOT EXISTS idx_outbox_history ON biz_outbox_event (aggregate_id) WHERE publish_status NOT IN (0, 1, 3);
CREATE INDEX IF NOT EXISTS idx_outbox_type ON biz_outbox_event (event_type, create_time);
CREATE INDEX IF NOT EXISTS idx_outbox_topic ON biz_outbox_event (topic, create_time) WHERE topic IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_outbox_trace ON biz_outbox_event (trace_id) WHERE trace_id IS NOT NULL;
CREATE INDEX IF NOT EXISTS idx_outbox_published ON biz_outbox_event (last_publish_time, id) WHERE publish_status = 2;

-- name: lock_init
SELECT set_config('lock_timeout', '60s', true); SELECT pg_advisory_xact_lock({wake_lock}, 0);
SELECT set_config('lock_timeout', '5s', true)

-- name: has_schema
SELECT to_regnamespace(quote_ident(?)) IS NOT NULL

-- name: has_part
-- $1 the name of a table, an index, a function or a trigger, $2 the trigger's table. It locks nothing.
SELECT to_regclass($1) IS NOT NULL
    OR EXISTS (SELECT FROM pg_proc WHERE $2 = '' AND proname = $1::name AND pg_function_is_visible(oid))
    OR EXISTS (SELECT FROM pg_trigger WHERE tgname = $1::name AND tgrelid = to_regclass(NULLIF($2, '')))

-- name: dumped_table
-- $1 a quoted table: its columns but the generated ones, and the statements that raise its sequences to their values.
SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum),
       string_agg(format('SELECT setval(s, %s) FROM pg_get_serial_sequence(%L, %L) AS s '
                         'WHERE COALESCE(pg_sequence_last_value(s), 0) < %1$s;', last, $1::text, attname), ' ')
           FILTER (WHERE last IS NOT NULL)
FROM pg_attribute, pg_sequence_last_value(pg_get_serial_sequence($1, attname)) AS last
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''

-- name: referring_table
-- ? a quoted table. Emptying it would change, or be refused for, a table with a foreign key to it.
SELECT conrelid::regclass::text FROM pg_constraint WHERE confrelid = ?::text::regclass AND conrelid <> confrelid LIMIT 1
