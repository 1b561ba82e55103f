package waybill;

/** A handler throws this for an event that no retry can help. The event is dead at once. */
public class RejectedEventException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** The reason is stored with the event. */
    public RejectedEventException(String reason) {
        super(reason);
    }

    /** The reason is stored with the event, and the cause is only logged. */
    public RejectedEventException(String reason, Throwable cause) {
        super(reason, cause);
    }
}
