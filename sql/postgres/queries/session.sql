-- A connection's settings, and what it asks of its server.

-- name: set_session
-- {local}: true for one transaction, behind a pooler. All that the statements rely on, whatever the role's and the
-- server's defaults are. The server gives up on a client that is silent within a transaction, and frees its locks.
SELECT set_config(name, value, {local}) FROM (VALUES ('TimeZone', 'UTC'), ('DateStyle', 'ISO'), ('jit', 'off'),
    ('standard_conforming_strings', 'on'), ('default_transaction_isolation', 'read committed'),
    ('lock_timeout', '{lock_wait}'), ('statement_timeout', '{timeout}'),
    ('idle_in_transaction_session_timeout', '{timeout}')) AS settings (name, value)

-- name: limit_transactions
-- A server that waits to send rows to a frozen client is not idle, and heeds no statement_timeout. TCP gives up then.
SELECT set_config('idle_in_transaction_session_timeout', '{seconds}s', {local}),
    set_config('tcp_user_timeout', '{seconds}s', {local})

-- name: set_planner
-- {scans} is off and {plans} generic except for reports: a plan then holds whatever the table's statistics say.
SELECT set_config('enable_seqscan', '{scans}', {local}), set_config('enable_bitmapscan', '{scans}', {local}),
    set_config('enable_hashjoin', '{scans}', {local}), set_config('enable_mergejoin', '{scans}', {local}),
    set_config('plan_cache_mode', 'force_{plans}_plan', {local})

-- name: set_search_path
-- {schema}: a literal with the quoted name. The role's own path follows it, for the application's triggers.
SELECT set_config('search_path', concat_ws(', ', {schema}, NULLIF(current_setting('search_path'), '')), {local})

-- name: backend_pid
SELECT pg_backend_pid()

-- name: server_time
SELECT statement_timestamp()

-- name: write_settings
SELECT current_setting('transaction_read_only')::boolean

-- name: has_relation
-- $1 a table, or a schema, a dot and a table.
SELECT to_regclass(CASE strpos($1, '.') WHEN 0 THEN $schema ELSE '' END || replace(quote_ident($1), '.', '"."'))
       IS NOT NULL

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

-- name: create_beside_store
-- What `init` adds to a store belongs into the store's schema, and not into that of the role that happens to run it.
-- The path stays if it would then lead to other tables than before.
SELECT set_config('search_path', relnamespace::regnamespace || ', ' || current_setting('search_path'), true)
FROM pg_class AS version
WHERE oid = to_regclass('waybill_schema') AND has_schema_privilege(relnamespace, 'CREATE') AND NOT EXISTS (
    SELECT FROM pg_class AS first WHERE first.relnamespace = to_regnamespace(quote_ident(current_schema()))
      AND (first.relname ~ '^waybill_'
           OR to_regclass(version.relnamespace::regnamespace || '.' || quote_ident(first.relname)) IS NOT NULL))

-- name: has_function
-- This and the next three lock nothing.
SELECT EXISTS (SELECT FROM pg_proc WHERE proname = ?::name AND pg_function_is_visible(oid))

-- name: has_trigger
-- ? its name, ? its table.
SELECT EXISTS (SELECT FROM pg_trigger WHERE tgname = ?::name AND tgrelid = to_regclass($schema || ?))

-- name: has_index
-- $1 its name, $2 its table. Index names belong to the schema, so it may have got one of free_index_name.
SELECT EXISTS (
    SELECT FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid WHERE indrelid = to_regclass($schema || $2)
      AND (relname = $1::text::name OR relname::text ~ ('^' || left($1, 60) || '_[0-9][0-9]?$')))

-- name: has_unfinished_replay_index
SELECT EXISTS (
    SELECT FROM pg_index WHERE indrelid = to_regclass($schema || 'biz_outbox_event')
      AND indexrelid = to_regclass($schema || 'idx_outbox_published') AND NOT indisvalid)

-- name: free_index_name
-- $1 its usual name, $2 its table, which need not exist yet.
SELECT name FROM generate_series(1, 99) AS number,
    concat(CASE number WHEN 1 THEN $1 ELSE left($1, 60) || '_' || number END) AS name
WHERE NOT EXISTS (
    SELECT FROM pg_class WHERE relname = name::name AND relnamespace = COALESCE(
        (SELECT relnamespace FROM pg_class WHERE oid = to_regclass($schema || $2)),
        to_regnamespace(quote_ident(current_schema()))))
ORDER BY number LIMIT 1

-- name: dumped_table
-- $1 a quoted table: its columns but the generated ones, and the statements that raise its sequences to their values.
SELECT string_agg(quote_ident(attname), ', ' ORDER BY attnum),
       string_agg(format('SELECT setval(s, %s) FROM pg_get_serial_sequence(%L, %L) AS s '
                         'WHERE COALESCE(pg_sequence_last_value(s), 0) < %1$s;', last, $1::text, attname), ' ')
           FILTER (WHERE last IS NOT NULL)
FROM pg_attribute, pg_sequence_last_value(pg_get_serial_sequence($1, attname)) AS last
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''

-- name: hidden_sequences
-- $1 a quoted table.
SELECT name, quote_ident(current_user) FROM pg_attribute, pg_get_serial_sequence($1, attname) AS name
WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped
  AND NOT has_sequence_privilege(name, 'SELECT, USAGE')

-- name: hidden_rows
-- $1 quoted tables, one a line, $2 whether changes count. The tables whose policies may keep rows from this role, which
-- is so unless one admits all rows and no restrictive one has a condition.
SELECT string_agg(DISTINCT relation::text, ', '), min(relation::text), quote_ident(current_user)
FROM string_to_table($1, E'\n') AS name,
     to_regclass(CASE strpos(name, '.') WHEN 0 THEN $schema ELSE '' END || name) AS relation,
     (VALUES ('r', 'SELECT'), ('w', 'UPDATE'), ('d', 'DELETE')) AS commands (letter, privilege)
WHERE CASE WHEN row_security_active(relation) AND (letter = 'r' OR $2 = 1) AND has_table_privilege(relation, privilege)
    THEN (SELECT (bool_or(polpermissive AND is_open) AND bool_and(polpermissive OR is_open)) IS NOT TRUE FROM (
              SELECT polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS is_open FROM pg_policy
              WHERE polrelid = relation AND polcmd::text IN ('*', letter) AND polqual IS NOT NULL
                AND (SELECT bool_or(CASE role WHEN 0 THEN true ELSE pg_has_role(role, 'USAGE') END)
                     FROM unnest(polroles) AS role)) AS policies) END

-- name: referring_table
-- ? a quoted table. Emptying it would change, or be refused for, a table with a foreign key to it.
SELECT conrelid::regclass::text FROM pg_constraint WHERE confrelid = ?::text::regclass AND conrelid <> confrelid LIMIT 1
