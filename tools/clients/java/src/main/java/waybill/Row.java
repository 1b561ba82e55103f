package waybill;

import java.util.List;

/** A validated event on its way into the table. One call of {@code append} owns it, and fills in what it learns. */
final class Row {
    /** The parameters of the statement {@code insert} in their order, and then the id. */
    static final List<String> COLUMNS = List.of("event_no", "aggregate_type", "aggregate_id", "event_type",
            "event_version", "event_source", "publish_channel", "topic", "routing_key", "event_payload",
            "event_headers", "trace_id", "remark", "max_retry_count", "next_retry_time", "id");

    final Event event;
    final StoredEvent content;
    /** Whether the due time is a point in time, which a repeat must agree with, and not a delay. */
    final boolean hasInstant;
    /** Null if the database assigns the id. */
    Long id;
    /** The due time as the table wants it, or null. */
    String due;
    /** The event that has the number: null until that is known, and one with this content if this was written. */
    Holder holder;

    Row(Event event, StoredEvent content) {
        this.event = event;
        this.content = content;
        hasInstant = event.notBefore != null;
        id = event.id;
    }

    /** Returns a value for each of the COLUMNS. */
    String[] values() {
        return new String[] {content.eventNo(), content.aggregateType(), content.aggregateId(), content.eventType(),
            Integer.toString(content.version()), content.source(), content.channel(), content.topic(),
            content.routingKey(), content.payload(), content.headers(), content.traceId(), content.remark(),
            Integer.toString(content.maxAttempts()), due, id == null ? null : id.toString()};
    }

    int characters() {
        return content.payload().length() + (content.headers() == null ? 0 : content.headers().length());
    }

    boolean isWritten() {
        return holder != null && holder.content() == content;
    }

    AppendResult result() {
        return isWritten() ? AppendResult.INSERTED : holder.repeatedBy(this);
    }
}
