package waybill;

import java.time.Instant;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/** An event as the table holds it. The payload and the headers are JSON text, and what is absent is null. */
public record StoredEvent(String eventNo, String aggregateType, String aggregateId, String eventType, int version,
        String source, String channel, String topic, String routingKey, String payload, String headers,
        String traceId, String remark, int maxAttempts, Instant notBefore) {

    /** Reads a row of the statement {@code events}, or without a clock one that has only the compared columns. */
    static StoredEvent of(String[] columns, StoreClock clock) {
        String[] row = Arrays.copyOf(columns, 15);
        return new StoredEvent(row[0], row[1], row[2], row[3], Integer.parseInt(row[4]), row[5], row[6], row[7], row[8],
                row[9], row[10], row[11], row[12], row[13] == null ? 0 : Integer.parseInt(row[13]),
                row[14] == null ? null : clock.fromStored(row[14]));
    }

    /** Returns the first column in which the other event differs, or null. */
    String difference(StoredEvent other) {
        if (!other.eventNo.equals(eventNo)) return "event_no";
        if (!other.aggregateType.equals(aggregateType)) return "aggregate_type";
        if (!other.aggregateId.equals(aggregateId)) return "aggregate_id";
        if (!other.eventType.equals(eventType)) return "event_type";
        if (other.version != version) return "event_version";
        if (!other.source.equals(source)) return "event_source";
        if (!other.channel.equals(channel)) return "publish_channel";
        if (!Objects.equals(other.topic, topic)) return "topic";
        if (!Objects.equals(other.routingKey, routingKey)) return "routing_key";
        if (!Objects.equals(valueOf(other.payload), valueOf(payload))) return "event_payload";
        if (!Objects.equals(lastingHeaders(other.headers), lastingHeaders(headers))) return "event_headers";
        return null;
    }

    /** A retried request has another trace, which must not make its event a conflict. */
    private static Object lastingHeaders(String json) {
        Object value = json == null ? Map.of() : valueOf(json);
        if (!(value instanceof Map<?, ?> all)) return value;
        Map<?, ?> lasting = new HashMap<>(all);
        lasting.remove("traceparent");
        lasting.remove("tracestate");
        return lasting;
    }

    /** A row that plain SQL wrote may hold anything, and then equals no valid event. */
    private static Object valueOf(String json) {
        try {
            return json == null ? new Object() : JsonParser.parse(json);
        } catch (JsonFault fault) {
            return fault;
        }
    }
}
