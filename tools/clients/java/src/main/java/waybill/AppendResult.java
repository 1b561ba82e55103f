package waybill;

/**
 * What became of an appended event.
 *
 * @param status whether the event is new
 * @param differingColumn the first column in which a conflict differs from the stored event, or else null
 */
public record AppendResult(Status status, String differingColumn) {
    static final AppendResult INSERTED = new AppendResult(Status.INSERTED, null);

    /** The three outcomes. The transaction stays usable after each. */
    public enum Status {
        /** The event is new. */
        INSERTED,
        /** The number exists with the same content, which is no error. */
        DUPLICATE,
        /** The number exists with other content, and the stored event is unchanged. */
        CONFLICT
    }

    /** Throws an IllegalStateException for a conflict, so that the transaction rolls back. */
    public AppendResult orThrow() {
        if (status != Status.CONFLICT) return this;
        throw new IllegalStateException("conflict: the event's number is taken, with another " + differingColumn);
    }
}
