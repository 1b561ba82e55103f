-- What `doctor` looks for. Each statement `check_…` returns whether to warn, what it has found, and the advice.

-- name: count_expired
SELECT COUNT(*) FROM biz_outbox_event WHERE {is_leased} AND lock_until <= $now - INTERVAL '5 minutes'

-- name: count_leaseless
SELECT COUNT(*) FROM biz_outbox_event WHERE {is_leased} AND lock_until IS NULL

-- name: check_server
SELECT current_setting('server_encoding') <> 'UTF8',
       'PostgreSQL ' || current_setting('server_version') || ', encoding ' || current_setting('server_encoding'),
       'move the tables to a database with ENCODING UTF8, which can hold every event'

-- name: check_writes
SELECT NOT pg_is_in_recovery() AND 'off' IN (current_setting('fsync'), current_setting('synchronous_commit')),
       CASE WHEN pg_is_in_recovery() THEN 'the server is a standby; a relay needs the primary'
            ELSE format('fsync is %s, synchronous_commit is %s; %s', current_setting('fsync'),
                        current_setting('synchronous_commit'),
                        CASE current_setting('synchronous_standby_names')
                            WHEN '' THEN 'commits wait for no standby, so promoting one can lose the newest events'
                            ELSE 'commits wait for a standby' END) END,
       'a crash can lose committed events; turn both on'

-- name: check_snapshot
-- Other roles' sessions show their snapshot but not its time, so the age in transactions counts as well.
SELECT COALESCE(since < now() - INTERVAL '1 minute' OR age(xmin) > 100000, false),
       COALESCE('the oldest belongs to ' || holder || ', ' || age(xmin) || ' transactions ago'
                || COALESCE(' (' || date_trunc('second', now() - since) || ')', ''), 'none is open'),
       'vacuum can remove nothing newer, so the tables grow; ' || remedy
FROM (SELECT) AS one LEFT JOIN (
    SELECT COALESCE(backend_xmin, backend_xid) AS xmin, xact_start AS since, 'process ' || pid AS holder,
           'end its transaction, or SELECT pg_terminate_backend(' || pid || ')' AS remedy
    FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND COALESCE(datname, current_database()) = current_database()
    UNION ALL
    SELECT xmin, NULL, 'the replication slot ' || slot_name, 'let its standby catch up, or drop the slot'
    FROM pg_replication_slots
    UNION ALL
    SELECT transaction, prepared, 'the prepared transaction ' || quote_literal(gid), 'commit it or roll it back'
    FROM pg_prepared_xacts) AS holders ON xmin IS NOT NULL
ORDER BY age(xmin) DESC NULLS LAST LIMIT 1

-- name: check_bloat
SELECT NOT current_setting('autovacuum')::boolean OR n_dead_tup > GREATEST(100000, n_live_tup),
       format('%s has about %s rows and %s dead ones in %s; autovacuum is %s, last run: %s', relname, n_live_tup,
              n_dead_tup, pg_size_pretty(pg_total_relation_size(relid)), current_setting('autovacuum'),
              COALESCE(GREATEST(last_vacuum, last_autovacuum)::timestamptz(0)::text, 'never')),
       'keep autovacuum on, end old snapshots, and run VACUUM ' || relid::regclass
FROM pg_stat_user_tables WHERE relid = to_regclass(quote_ident(?))

-- name: check_sequence
SELECT seqcache > 1, format('%s has CACHE %s', seqrelid::regclass, seqcache),
       'ids decide the order, and each session draws its own range of them: ALTER SEQUENCE ' || seqrelid::regclass
       || ' CACHE 1'
FROM pg_sequence JOIN pg_depend ON objid = seqrelid AND classid = 'pg_class'::regclass
WHERE refobjid = to_regclass(quote_ident(?)) ORDER BY seqcache DESC LIMIT 1

-- name: check_rights
-- A role that may only read is right for a monitor.
SELECT bool_or(NOT granted) AND bool_or(granted AND privilege <> 'SELECT'),
       current_user || COALESCE(' lacks rights that a relay needs, on '
           || string_agg(DISTINCT name, ', ') FILTER (WHERE NOT granted), ' has what delivery needs'),
       format('GRANT SELECT, INSERT, UPDATE, DELETE ON %s TO %I',
              string_agg(DISTINCT quote_ident(name), ', ') FILTER (WHERE NOT granted), current_user)
FROM unnest(ARRAY[?::text, 'waybill_note', 'waybill_counter', 'waybill_attempt']) AS name,
     unnest(ARRAY['SELECT', 'INSERT', 'UPDATE', 'DELETE']) AS privilege,
     has_table_privilege(quote_ident(name), privilege) AS granted
