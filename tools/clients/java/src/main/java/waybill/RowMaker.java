package waybill;

import java.io.IOException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;

/** Validates and serialises events with an outbox's options. Null stands for the built-in encoder, and for no ids. */
record RowMaker(String source, long maxPayload, JsonEncoder encoder, Supplier<TraceContext> tracing,
        EventIdGenerator ids) {
    private static final String PAYLOAD = "event_payload";
    private static final String HEADERS = "event_headers";

    /** Returns the rows to insert. Their due times are by this machine's clock. */
    List<Row> rowsOf(List<Event> events) {
        Instant now = Instant.now();
        List<Row> rows = new ArrayList<>(events.size());
        for (Event event : events) rows.add(new Row(event, contentOf(event, now)));
        return rows;
    }

    /** Asks the generator, if there is one, for each row that has no id. */
    void giveIds(List<Row> rows) {
        for (Row row : rows) {
            if (ids == null || row.id != null) continue;
            row.id = ids.nextId();
            new Limits(row.content.eventNo()).id(row.id);
        }
    }

    private StoredEvent contentOf(Event event, Instant now) {
        Limits limits = new Limits(event.eventNo);
        String producer = event.source == null ? source : event.source;
        limits.required("event_no", event.eventNo, 64);
        limits.required("aggregate_type", event.aggregateType, 64);
        limits.required("aggregate_id", event.aggregateId, 64);
        limits.required("event_type", event.eventType, 64);
        limits.required("event_source", producer, 64);
        limits.required("publish_channel", event.channel, 32);
        limits.optional("topic", event.topic, 128);
        limits.optional("routing_key", event.routingKey, 128);
        limits.optional("trace_id", event.traceId, 128);
        limits.optional("remark", event.remark, 500);
        limits.id(event.id);
        if (event.maxAttempts < 0) {
            throw limits.refusal("max_retry_count", "is " + event.maxAttempts + ", the smallest value is 0");
        }
        Instant due = limits.due(event.delay, event.notBefore, now);
        String payload = payloadOf(event, limits);
        String headers = event.headers == null ? null : json(HEADERS, event.headers, Limits.MAX_HEADERS, limits);
        String traceId = event.traceId;
        TraceContext trace = tracing.get();
        if (trace != null) {
            Map<?, ?> own = headers == null ? Map.of() : (Map<?, ?>) JsonParser.parse(headers);
            if (!own.containsKey("traceparent")) {
                headers = trace.addTo(headers, own);
                if (traceId == null) traceId = trace.traceId();
            }
        }
        return new StoredEvent(event.eventNo, event.aggregateType, event.aggregateId, event.eventType, event.version,
                producer, event.channel, event.topic, event.routingKey, payload, headers, traceId, event.remark,
                event.maxAttempts, due);
    }

    private String payloadOf(Event event, Limits limits) {
        if (event.payload == null || event.payload instanceof RawJson raw && raw.text().isEmpty()) {
            throw limits.refusal(PAYLOAD, "is required and must not be empty");
        }
        String payload = json(PAYLOAD, event.payload, maxPayload, limits);
        String fault = BinaryBody.fault(payload);
        if (fault != null) throw new InvalidEventException(event.eventNo, PAYLOAD, PAYLOAD + ": " + fault);
        return payload;
    }

    private String json(String column, Object value, long most, Limits limits) {
        String is = HEADERS.equals(column) ? "is not a valid JSON object: " : "is ";
        boolean isOurs = encoder == null && !(value instanceof RawJson);
        String text = null;
        try {
            if (isOurs) {
                text = JsonWriter.write(value);
            } else {
                text = value instanceof RawJson raw ? raw.text() : encoder.encode(value);
            }
            limits.size(column, text, most);
            if (!isOurs && !(JsonParser.parse(text) instanceof Map) && HEADERS.equals(column)) {
                throw limits.refusal(column, "is not a valid JSON object", text);
            }
            return text;
        } catch (JsonFault fault) {
            String problem = is + fault.getMessage();
            throw text == null ? limits.refusal(column, problem) : limits.refusal(column, problem, text);
        } catch (IOException error) {
            // The encoder's message may quote the payload, so it stays in the cause.
            InvalidEventException refusal = limits.refusal(column, is + "not valid JSON: the encoder refused it");
            refusal.initCause(error);
            throw refusal;
        }
    }
}
