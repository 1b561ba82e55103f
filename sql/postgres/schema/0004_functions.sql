-- A commit that notifies takes a lock that ends group commit. So writers notify only while a relay sleeps, which then
-- holds the advisory lock that they try here. A transaction that has notified can't be prepared, so a server that
-- allows two-phase commits is left to polling.
CREATE OR REPLACE FUNCTION waybill_notify() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN
        IF NOT pg_try_advisory_xact_lock_shared({wake_lock}, TG_RELID::integer)
           AND current_setting('max_prepared_transactions') = '0' THEN
            PERFORM pg_notify('waybill_' || TG_RELID, '');
        END IF;
        RETURN NULL;
    END $$;

CREATE OR REPLACE TRIGGER waybill_notify AFTER INSERT ON biz_outbox_event EXECUTE FUNCTION waybill_notify();

CREATE OR REPLACE TRIGGER waybill_notify AFTER INSERT ON biz_message_event EXECUTE FUNCTION waybill_notify();

-- The partition of an aggregate: the CRC-32 of its id, modulo 64. PostgreSQL has crc32() only from version 18 on.
CREATE OR REPLACE FUNCTION waybill_partition(aggregate_id text) RETURNS integer LANGUAGE plpgsql IMMUTABLE STRICT AS $$
    DECLARE
        bytes bytea := convert_to(aggregate_id, 'UTF8');
        crc bigint := 4294967295;
        steps bigint[] := ARRAY[0, 498536548, 997073096, 651767980, 1994146192, 1802195444, 1303535960, 1342533948,
            3988292384, 4027552580, 3604390888, 3412177804, 2607071920, 2262029012, 2685067896, 3183342108];
    BEGIN
        FOR i IN 0 .. length(bytes) - 1 LOOP
            crc := crc # get_byte(bytes, i);
            crc := (crc >> 4) # steps[(crc & 15) + 1];
            crc := (crc >> 4) # steps[(crc & 15) + 1];
        END LOOP;
        RETURN ~crc & 63;
    END $$;

-- Appends an event for plain SQL. It answers inserted, duplicate or cancelled, and raises an error at a conflict, by
-- the rules of the C++ library's repetition_of(). The number is looked up in a statement of its own, since the
-- INSERT's snapshot does not show a row that it had to wait for. It locks the aggregate as lock_aggregates does.
-- The function names its tables with their schema and sets no search_path, so a trigger on them has the caller's. The
-- loop repeats after a purge or an id that was taken. A function that was made SECURITY DEFINER stays so.
DO $create$
    DECLARE
        events text := (pg_identify_object('pg_class'::regclass, 'biz_outbox_event'::regclass, 0)).identity;
        archive text := (pg_identify_object('pg_class'::regclass, 'biz_outbox_event_archive'::regclass, 0)).identity;
        locks text := (pg_identify_object('pg_class'::regclass, 'waybill_lock'::regclass, 0)).identity;
        definer text := (
            SELECT 'SECURITY DEFINER' || COALESCE((SELECT line FROM string_to_table(pg_get_functiondef(oid), chr(10))
                AS line WHERE starts_with(line, ' SET search_path ')), ' SET search_path = pg_catalog, pg_temp')
            FROM pg_proc WHERE proname = 'waybill_append' AND pronargs = 15 AND prosecdef
              AND pg_function_is_visible(oid));
    BEGIN EXECUTE replace(replace(replace(replace($function$
    CREATE OR REPLACE FUNCTION waybill_append(
    event_no text, aggregate_type text, aggregate_id text, event_type text, event_payload json,
    event_source text DEFAULT 'waybill', publish_channel text DEFAULT 'MQ', topic text DEFAULT NULL,
    routing_key text DEFAULT NULL, event_headers json DEFAULT NULL, event_version integer DEFAULT 1,
    next_retry_time timestamptz DEFAULT NULL, max_retry_count integer DEFAULT 40, trace_id text DEFAULT NULL,
    remark text DEFAULT NULL)
    RETURNS text LANGUAGE plpgsql SET enable_seqscan = off @definer AS $$
    #variable_conflict use_variable
    DECLARE
        e record;
        rounds CONSTANT integer := 100;
        tracing text[] := ARRAY['traceparent', 'tracestate'];
    BEGIN
        IF '' IN (event_no, aggregate_type, aggregate_id, event_type, event_source, publish_channel) THEN
            RAISE invalid_parameter_value USING MESSAGE = 'waybill_append: event_no, aggregate_type, aggregate_id, '
                'event_type, event_source and publish_channel must not be empty';
        END IF;
        IF current_setting('waybill.lock_aggregates', true) IS DISTINCT FROM 'off' THEN
            INSERT INTO @locks (name) VALUES (hashtextextended(aggregate_type || '/' || aggregate_id, 0))
            ON CONFLICT (name) DO UPDATE SET name = excluded.name WHERE false;
        END IF;
        FOR round IN 1 .. rounds LOOP
            INSERT INTO @events (event_no, aggregate_type, aggregate_id, event_type, event_payload,
                event_source, publish_channel, topic, routing_key, event_headers, event_version, next_retry_time,
                max_retry_count, trace_id, remark)
            SELECT event_no, aggregate_type, aggregate_id, event_type, event_payload, event_source, publish_channel,
                topic, routing_key, event_headers, event_version, next_retry_time, max_retry_count, trace_id, remark
            WHERE NOT EXISTS (SELECT FROM @archive AS a WHERE a.event_no = event_no)
            ON CONFLICT DO NOTHING;
            IF FOUND THEN RETURN 'inserted'; END IF;
            SELECT o.aggregate_type, o.aggregate_id, o.event_type, o.event_version, o.event_source,
                o.publish_channel, o.topic, o.routing_key, o.event_payload::text, o.event_headers::text,
                o.publish_status, o.version, o.next_retry_time, o.update_time
            FROM @events AS o WHERE o.event_no = event_no
            UNION ALL
            SELECT a.aggregate_type, a.aggregate_id, a.event_type, a.event_version, a.event_source,
                a.publish_channel, a.topic, a.routing_key, a.event_payload::text, a.event_headers::text,
                a.publish_status, a.version, a.next_retry_time, a.update_time
            FROM @archive AS a WHERE a.event_no = event_no
            LIMIT 1 INTO e;
            EXIT WHEN FOUND;
            CONTINUE WHEN round < rounds;
            RAISE unique_violation USING MESSAGE = 'waybill_append: the event was not inserted, and none with its '
                'event_no is visible. A unique index or a trigger of yours refuses it, row-level security hides '
                'the other event, or the sequence is behind the ids', HINT = 'A plain INSERT names the index.';
        END LOOP;
        BEGIN
            IF (e.aggregate_type, e.aggregate_id, e.event_type, e.event_version, e.event_source, e.publish_channel,
                e.topic, e.routing_key) IS NOT DISTINCT FROM (aggregate_type, aggregate_id, event_type, event_version,
                event_source, publish_channel, topic, routing_key)
               AND (e.event_payload = event_payload::text OR e.event_payload::jsonb = event_payload::jsonb)
               AND (e.event_headers IS NOT DISTINCT FROM event_headers::text
                    OR COALESCE(e.event_headers::jsonb, jsonb_build_object()) - tracing
                       = COALESCE(event_headers::jsonb, jsonb_build_object()) - tracing)
               AND (next_retry_time IS NULL OR abs(extract(epoch FROM next_retry_time - e.next_retry_time)) < 1
                    OR (next_retry_time <= e.update_time
                        AND (e.publish_status = 0 AND e.version = 0 AND e.next_retry_time > e.update_time) IS NOT TRUE))
            THEN RETURN CASE e.publish_status WHEN 4 THEN 'cancelled' ELSE 'duplicate' END; END IF;
        EXCEPTION WHEN data_exception THEN NULL;
        END;
        RAISE unique_violation USING MESSAGE = format('waybill_append: event %L was not stored, because the event '
            'that has this number differs in its content or its due time', event_no);
    END $$
    $function$, '@definer', COALESCE(definer, '')), '@archive', archive), '@events', events), '@locks', locks);
END $create$;
