package waybill;

/**
 * What became of an appended event.
 *
 * @param status whether the event is new
 */
public record AppendResult(Status status) {
    static final AppendResult INSERTED = new AppendResult(Status.INSERTED);

    /** The three outcomes, after each of which the table has the event. */
    public enum Status {
        /** The event is new. */
        INSERTED,
        /** The number exists with the same content, which is no error. */
        DUPLICATE,
        /** The number exists with the same content, but that event was cancelled, and stays so. */
        CANCELLED
    }
}
