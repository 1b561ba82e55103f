package waybill;

import java.sql.Connection;

/** Does the work for an event. Several threads call it at once, and one that takes too long is interrupted. */
@FunctionalInterface
public interface EventHandler {
    /**
     * A return is a success, a {@link RejectedEventException} makes the event dead, and any other throw is a retry.
     * {@link RetryLaterException} and {@link DependencyDownException} cost no attempt.
     */
    void handle(HandlerEvent event) throws Exception;

    /** A handler that works in the transaction which records the event in the inbox. */
    @FunctionalInterface
    interface InTransaction {
        /** Does the work on the connection, and neither commits nor closes it. */
        void handle(HandlerEvent event, Connection connection) throws Exception;
    }
}
