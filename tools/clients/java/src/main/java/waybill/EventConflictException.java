package waybill;

/**
 * Says that an event was not written, because another one has its number. The transaction is still usable, and holds
 * the other events of the call.
 */
public final class EventConflictException extends IllegalStateException {
    private static final long serialVersionUID = 1L;

    private final String eventNo;
    private final String field;

    EventConflictException(String eventNo, String field) {
        super("event '" + InvalidEventException.printable(eventNo) + "': its number is taken by an event with another "
                + field);
        this.eventNo = eventNo;
        this.field = field;
    }

    public String eventNo() {
        return eventNo;
    }

    /** Returns the first column in which the two events differ, such as {@code event_payload}. */
    public String field() {
        return field;
    }
}
