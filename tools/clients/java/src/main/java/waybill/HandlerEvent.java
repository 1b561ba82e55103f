package waybill;

import java.nio.charset.StandardCharsets;
import java.util.Map;

/** An event as a handler gets it: all that a {@link ReceivedEvent} has, and the attempt. It is thread-safe. */
public final class HandlerEvent {
    private final ReceivedEvent event;
    private final int attempt;
    private final String traceparent;
    /** Few handlers ask for the attributes, so they stay JSON until one does. */
    private final byte[] unparsed;
    private volatile Map<String, String> attributes;

    /** Makes an event with which a test can call a handler. */
    public HandlerEvent(ReceivedEvent event, int attempt) {
        this(event, attempt, event.attributes().get("traceparent"), null);
        attributes = event.attributes();
    }

    HandlerEvent(ReceivedEvent withoutAttributes, int attempt, String traceparent, byte[] unparsed) {
        this.event = withoutAttributes;
        this.attempt = attempt;
        this.traceparent = traceparent;
        this.unparsed = unparsed;
    }

    public String eventNo() {
        return event.eventNo();
    }

    public String eventType() {
        return event.eventType();
    }

    public String source() {
        return event.source();
    }

    public String aggregateType() {
        return event.aggregateType();
    }

    public String aggregateId() {
        return event.aggregateId();
    }

    /** Returns null for an event without a topic. */
    public String topic() {
        return event.topic();
    }

    public String contentType() {
        return event.contentType();
    }

    /** Returns the payload's bytes, which all handlers of the event share. */
    public byte[] body() {
        return event.body();
    }

    /** Returns the body as {@link ReceivedEvent#text} does. */
    public String text() {
        return event.text();
    }

    /** Returns the body as {@link ReceivedEvent#json} does. */
    public Object json() {
        return event.json();
    }

    /** Returns 1 for the first attempt. */
    public int attempt() {
        return attempt;
    }

    /** Returns the header of W3C Trace Context, or null. */
    public String traceparent() {
        return traceparent;
    }

    /** Returns the CloudEvents attributes and extensions as text, except {@code datacontenttype}. */
    public Map<String, String> attributes() {
        if (attributes == null) {
            Map<String, String> texts = JsonParser.members(new String(unparsed, StandardCharsets.UTF_8));
            texts.remove("datacontenttype");
            texts.replaceAll((name, json) -> CloudEvents.unquoted(json));
            attributes = Map.copyOf(texts);
        }
        return attributes;
    }

    /** Returns the event for code that also serves a {@link WebhookReceiver}. */
    public ReceivedEvent received() {
        return new ReceivedEvent(eventNo(), eventType(), source(), aggregateType(), aggregateId(), topic(),
                contentType(), body(), attributes(), event.origin());
    }

    @Override
    public String toString() {
        return eventType() + " " + eventNo() + " (attempt " + attempt + ")";
    }
}
