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
