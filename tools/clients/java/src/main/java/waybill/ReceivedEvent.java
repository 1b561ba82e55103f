package waybill;

import java.util.Map;

/**
 * An event as a {@link WebhookReceiver} got it. The aggregate and the topic are null if the sender gave none.
 *
 * @param eventNo the event's number, which the signature covers in every mode
 * @param body the payload, byte for byte as it was sent
 * @param attributes the CloudEvents attributes and extensions as text, except {@code datacontenttype}
 * @param origin the name of the store that sent it, within which the number is unique, or null if that is unknown
 */
public record ReceivedEvent(String eventNo, String eventType, String source, String aggregateType, String aggregateId,
        String topic, String contentType, byte[] body, Map<String, String> attributes, String origin) {

    /** Makes an event whose origin is unknown. */
    public ReceivedEvent(String eventNo, String eventType, String source, String aggregateType, String aggregateId,
            String topic, String contentType, byte[] body, Map<String, String> attributes) {
        this(eventNo, eventType, source, aggregateType, aggregateId, topic, contentType, body, attributes, null);
    }

    ReceivedEvent from(String store) {
        return new ReceivedEvent(eventNo, eventType, source, aggregateType, aggregateId, topic, contentType, body,
                attributes, store);
    }

    /** Returns the body as text, or throws a {@link RefusedRequestException} if it is not UTF-8. */
    public String text() {
        return CloudEvents.utf8(body, "the body");
    }

    /**
     * Returns the body as maps, lists, strings, booleans, null, and a Long or else a BigDecimal for each number.
     *
     * @throws RefusedRequestException if the body is not JSON
     */
    public Object json() {
        try {
            return JsonParser.values(text());
        } catch (JsonFault fault) {
            throw RefusedRequestException.malformed("the body is " + fault.getMessage());
        }
    }
}
