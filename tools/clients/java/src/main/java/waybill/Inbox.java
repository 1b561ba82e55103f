package waybill;

import java.sql.Connection;
import java.sql.SQLException;

/** Lets a consumer do its work once for each event, however often that is delivered. */
public final class Inbox {
    private Inbox() {
    }

    /**
     * Records the event's number in the caller's transaction, and returns true if this consumer has not seen it.
     * Do the work only then, and in the same transaction. It throws as {@link Outbox#append} does.
     */
    public static boolean consumeOnce(Connection connection, String consumer, String eventNo) throws SQLException {
        validate(consumer, eventNo);
        Session session = Session.inTransaction(connection);
        return session.change(session.dialect().sql("consume"), consumer, eventNo);
    }

    static void validate(String consumer, String eventNo) {
        Limits limits = new Limits(eventNo);
        limits.required("consumer", consumer, 64);
        limits.required("event_no", eventNo, 64);
    }
}
