package waybill;

/** The answer of {@code cancel} and {@code reschedule}. */
public enum ChangeResult {
    /** Once the transaction commits, nobody gets the event at its old time. */
    DONE,
    /** The event does not wait for its time any more, and is unchanged. */
    TOO_LATE,
    /** No event has the number. */
    UNKNOWN
}
