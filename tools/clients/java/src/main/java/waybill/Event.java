package waybill;

import java.security.SecureRandom;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.UUID;

/**
 * An event to append, described by chained calls. Each call changes this object, so one thread should build it.
 * Nothing is validated or serialised until it is appended.
 */
public final class Event {
    final String eventNo;
    final String aggregateType;
    final String aggregateId;
    final String eventType;
    Long id;
    Object payload;
    Object headers;
    int version = 1;
    String source;
    String channel = "MQ";
    String topic;
    String routingKey;
    String traceId;
    String remark;
    int maxAttempts = 40;
    Duration delay;
    Instant notBefore;

    private Event(String eventNo, String aggregateType, String aggregateId, String eventType) {
        this.eventNo = eventNo;
        this.aggregateType = aggregateType;
        this.aggregateId = aggregateId;
        this.eventType = eventType;
    }

    /** Begins an event. Its number is the idempotency key, and its aggregate is the entity that it is about. */
    public static Event of(String eventNo, String aggregateType, String aggregateId, String eventType) {
        return new Event(eventNo, aggregateType, aggregateId, eventType);
    }

    /** Begins an event about an aggregate with a numeric id, which is stored as its decimal digits. */
    public static Event of(String eventNo, String aggregateType, long aggregateId, String eventType) {
        return new Event(eventNo, aggregateType, Long.toString(aggregateId), eventType);
    }

    /** Begins an event whose number is a new UUIDv7. Only appending this very object again is then a duplicate. */
    public static Event of(String aggregateType, String aggregateId, String eventType) {
        return new Event(Uuid7.next(), aggregateType, aggregateId, eventType);
    }

    /** Begins an event whose number is a new UUIDv7, about an aggregate with a numeric id. */
    public static Event of(String aggregateType, long aggregateId, String eventType) {
        return of(aggregateType, Long.toString(aggregateId), eventType);
    }

    /** Returns the event's number. */
    public String eventNo() {
        return eventNo;
    }

    /** Sets the row's id, which must be positive. The default comes from the outbox's generator, or the database. */
    public Event id(long value) {
        id = value;
        return this;
    }

    /** Sets the required payload. A String becomes a JSON string, so wrap JSON text in {@link RawJson}. */
    public Event payload(Object value) {
        payload = value == null ? new RawJson("null") : value;
        return this;
    }

    /** Sets the headers, which are delivered as CloudEvents extensions. */
    public Event headers(Map<String, ?> values) {
        headers = values;
        return this;
    }

    /** Sets the headers from the text of a JSON object. */
    public Event headers(RawJson object) {
        headers = object;
        return this;
    }

    /** Sets the version of the payload's schema. The default is 1. */
    public Event version(int value) {
        version = value;
        return this;
    }

    /** Names the producer. The default is the outbox's source. */
    public Event source(String value) {
        source = value;
        return this;
    }

    /** Sets the channel, which selects a route together with the topic. The default is {@code MQ}. */
    public Event channel(String value) {
        channel = value;
        return this;
    }

    /** Sets the topic. There is none by default. */
    public Event topic(String value) {
        topic = value;
        return this;
    }

    /** Sets a key that is passed to the destination. */
    public Event routingKey(String value) {
        routingKey = value;
        return this;
    }

    /** Sets the id to search for. The default is that of the current trace. */
    public Event traceId(String value) {
        traceId = value;
        return this;
    }

    /** Adds a note for operators. */
    public Event remark(String value) {
        remark = value;
        return this;
    }

    /**
     * Sets the number of failed attempts after which the event is dead. The default, 40, leaves the number to the
     * relay's retry policy.
     */
    public Event maxAttempts(int value) {
        maxAttempts = value;
        return this;
    }

    /** Holds the event back for this long, by the database's clock. It excludes {@link #notBefore}. */
    public Event delay(Duration value) {
        delay = value;
        return this;
    }

    /** Holds the event back until this instant. It excludes {@link #delay}. */
    public Event notBefore(Instant value) {
        notBefore = value;
        return this;
    }

    /** Makes the UUIDs of RFC 9562 that begin with the time in milliseconds. */
    private static final class Uuid7 {
        private static final SecureRandom RANDOM = new SecureRandom();

        static String next() {
            long timeAndVersion = System.currentTimeMillis() << 16 | 0x7000 | RANDOM.nextInt(0x1000);
            return new UUID(timeAndVersion, RANDOM.nextLong() >>> 2 | Long.MIN_VALUE).toString();
        }
    }
}
