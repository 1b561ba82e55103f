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
           'see in pg_stat_activity whose it is, and have that program end its transaction' AS remedy
    FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND COALESCE(datname, current_database()) = current_database()
    UNION ALL
    SELECT xmin, NULL, 'the replication slot ' || slot_name, 'let its standby catch up, or drop the slot'
    FROM pg_replication_slots
    UNION ALL
    SELECT transaction, prepared, 'the prepared transaction ' || quote_literal(gid), 'commit it or roll it back'
    FROM pg_prepared_xacts) AS holders ON xmin IS NOT NULL
ORDER BY age(xmin) DESC NULLS LAST LIMIT 1

-- name: check_slots
-- A slot of any database keeps the WAL of the whole server. A standby's slots are copies, or serve other standbys.
-- A logical slot may hold events that no table has, so only a physical one is offered for dropping.
SELECT true, 'nobody reads the replication slot ' || string_agg(format('%s, which holds %s of WAL', slot_name,
           pg_size_pretty(pg_current_wal_lsn() - restart_lsn)), ', nor ' ORDER BY restart_lsn),
       concat_ws('; ', 'the WAL grows until the disk is full',
           string_agg(slot_name, ', ') FILTER (WHERE slot_type = 'logical')
           || ' may hold unsent events, so start the reader again, or see docs/recipes/replace-debezium.md',
           'unless the standby will come back, run '
           || string_agg(format('SELECT pg_drop_replication_slot(%L)', slot_name), '; ' ORDER BY restart_lsn)
              FILTER (WHERE slot_type = 'physical'))
FROM pg_replication_slots WHERE NOT active AND restart_lsn IS NOT NULL AND NOT pg_is_in_recovery() HAVING COUNT(*) > 0

-- name: check_function
-- The current waybill_append names its table with the schema, and locks the aggregate. The last column says whether
-- this role may replace it.
SELECT is_old, CASE WHEN is_old THEN 'waybill_append is of an older waybill or another schema, and may write to the '
                                     'wrong table, out of order, or never return' ELSE 'waybill_append is current' END,
       'run `waybill init` as ' || proowner::regrole || ', which replaces it and blocks no writer',
       pg_has_role(proowner, 'USAGE') AND has_schema_privilege(pronamespace, 'CREATE')
FROM (SELECT proowner, pronamespace, strpos(replace(prosrc, '"', ''), 'INTO ' || replace(
                 (pg_identify_object('pg_class'::regclass, to_regclass('biz_outbox_event'), 0)).identity, '"', '')) = 0
             OR strpos(prosrc, 'waybill_lock') = 0 AS is_old
      FROM pg_proc WHERE proname = 'waybill_append' AND pg_function_is_visible(oid)) AS functions
ORDER BY is_old LIMIT 1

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

-- name: role_name
SELECT current_user::text

-- name: lacking_rights
-- $1 a quoted table, $2 privileges, with commas. Those that this role lacks, and the statements that grant them. An
-- INSERT also needs the sequence of a serial column, though not that of an identity column.
SELECT string_agg(privilege, ', ' ORDER BY place),
       format('GRANT %s ON %s TO %I', string_agg(privilege, ', ' ORDER BY place),
              (pg_identify_object('pg_class'::regclass, relation, 0)).identity, current_user)
       || COALESCE(min(serials) FILTER (WHERE privilege = 'INSERT'), '')
FROM to_regclass($1::text) AS relation,
     string_to_table($2::text, ', ') WITH ORDINALITY AS asked (privilege, place),
     LATERAL (SELECT string_agg(format('; GRANT USAGE ON SEQUENCE %s TO %I',
                  (pg_identify_object(classid, objid, 0)).identity, current_user), '') AS serials
              FROM pg_depend JOIN pg_sequence ON seqrelid = objid
              WHERE classid = 'pg_class'::regclass AND refobjid = relation AND deptype = 'a') AS owned
WHERE NOT has_table_privilege(relation, privilege) GROUP BY relation

-- name: shape_columns
-- ? table. A domain counts as its base type. Only a collation that takes different texts for equal is named. The last
-- three columns say whether the type is sent as text, the column's place in the primary key, and the table's kind.
SELECT attname, format_type(base.oid, GREATEST(atttypmod, given.typtypmod)),
       (SELECT collname FROM pg_collation WHERE oid = attcollation AND NOT collisdeterministic),
       pg_get_expr(adbin, adrelid), attnotnull OR given.typnotnull, attidentity <> '', base.typcategory IN ('S', 'E'),
       (SELECT array_position(conkey, attnum) FROM pg_constraint WHERE conrelid = attrelid AND contype = 'p'),
       (SELECT relkind::text FROM pg_class WHERE oid = attrelid)
FROM pg_attribute JOIN pg_type AS given ON given.oid = atttypid
JOIN pg_type AS base ON base.oid = COALESCE(NULLIF(given.typbasetype, 0), given.oid)
LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum
WHERE attrelid = to_regclass($schema || ?) AND attnum > 0 AND NOT attisdropped ORDER BY attnum

-- name: shape_keys
-- ? table. Each index's name, its name for a statement, whether it keeps all rows unique, and its columns, one a line.
-- An index that a failed CREATE INDEX CONCURRENTLY has left serves nothing, and has no columns here.
SELECT relname, indexrelid::regclass::text, indisunique AND indpred IS NULL AND indimmediate,
       (SELECT string_agg(pg_get_indexdef(indexrelid, place, true), E'\n' ORDER BY place)
        FROM generate_series(1, indnkeyatts) AS place WHERE indisvalid)
FROM pg_index JOIN pg_class ON pg_class.oid = indexrelid WHERE indrelid = to_regclass($schema || ?) ORDER BY relname

-- name: last_drawn_id
-- ? table. It is NULL if this role may not read the sequence, or no writer has used it.
SELECT CASE WHEN has_sequence_privilege(name, 'SELECT, USAGE') THEN pg_sequence_last_value(name) END
FROM pg_get_serial_sequence($schema || ?, 'id') AS name

-- name: null_rows
SELECT /* report */ COUNT(*), MIN(event_no::text) FROM {table} WHERE {column} IS NULL

-- name: repeated_numbers
SELECT /* report */ COUNT(*), MIN(event_no::text)
FROM (SELECT event_no FROM {table} GROUP BY event_no HAVING COUNT(*) > 1) AS repeated
