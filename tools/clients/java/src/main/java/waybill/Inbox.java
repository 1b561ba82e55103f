package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import waybill.internal.InboxRules;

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
        String name = session.isPooledSqlite() ? "consume_pooled" : "consume";
        return session.change(session.dialect().sql(name), consumer, eventNo);
    }

    /** Runs the handler in a transaction that records the event, unless this consumer has seen it. */
    static void handleOnce(DataSource source, String consumer, HandlerEvent event, EventHandler.InTransaction handler)
            throws Exception {
        try (Connection connection = source.getConnection()) {
            boolean wasAutomatic = connection.getAutoCommit();
            connection.setAutoCommit(false);
            try {
                if (consumeOnce(connection, consumer, event.eventNo())) {
                    handler.handle(event, connection);
                    InboxRules.requireIntact(consumeOnce(connection, consumer, event.eventNo()));
                }
                connection.commit();
            } catch (Throwable failure) {
                try {
                    connection.rollback();
                    connection.setAutoCommit(wasAutomatic);
                } catch (SQLException broken) {
                    failure.addSuppressed(broken);
                }
                throw failure;
            }
            connection.setAutoCommit(wasAutomatic);
        }
    }

    static void validate(String consumer, String eventNo) {
        Limits limits = new Limits(eventNo);
        limits.required("consumer", consumer, 64);
        limits.required("event_no", eventNo, 64);
    }
}
