package waybill;

/** Says why a text or a value is not JSON, in words that follow "event_payload is". */
final class JsonFault extends RuntimeException {
    private static final long serialVersionUID = 1L;

    JsonFault(String message) {
        super(message);
    }
}
