package waybill;

import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HexFormat;
import javax.sql.DataSource;
import waybill.internal.InboxRules;

/** Lets a consumer do its work once for each event, however often that is delivered. */
public final class Inbox {
    private Inbox() {
    }

    /**
     * Records the event in the caller's transaction, and returns true if this consumer has not seen it.
     * Do the work only then, and in the same transaction. It throws as {@link Outbox#append} does.
     */
    public static boolean consumeOnce(Connection connection, String consumer, ReceivedEvent event) throws SQLException {
        return consumeOnce(connection, consumer, event.eventNo(), event.origin());
    }

    /** Records a number alone, which stands for its events in all stores. */
    public static boolean consumeOnce(Connection connection, String consumer, String eventNo) throws SQLException {
        return consumeOnce(connection, consumer, eventNo, null);
    }

    /** Records a number with the origin of its store, which is null or empty if it is unknown. */
    public static boolean consumeOnce(Connection connection, String consumer, String eventNo, String origin)
            throws SQLException {
        validate(consumer, eventNo, origin);
        Session session = Session.inTransaction(connection);
        String insert = session.dialect().sql(session.isPooledSqlite() ? "consume_pooled" : "consume");
        boolean isNewNumber = session.change(insert, consumer, eventNo);
        if (origin == null || origin.isEmpty()) return isNewNumber;
        int[] start = eventNo.codePoints().limit(30).toArray();
        String prefix = new String(start, 0, start.length) + "~" + fnv1a(eventNo);
        if (!session.change(insert, consumer, prefix + fnv1a(origin))) return false;
        // A number that was recorded without any origin may have been this very event.
        String origins = session.dialect().sql("origins");
        return isNewNumber
                || session.query(origins, consumer, prefix + "0".repeat(16), prefix + "f".repeat(16)).size() > 1
                // The snapshot that lacks the number can't show its origin either.
                || session.query(origins, consumer, eventNo, eventNo).isEmpty();
    }

    private static String fnv1a(String text) {
        long digest = 0xCBF29CE484222325L;
        for (byte unit : text.getBytes(StandardCharsets.UTF_8)) digest = (digest ^ (unit & 0xFF)) * 0x100000001B3L;
        return HexFormat.of().toHexDigits(digest);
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

    static void validate(String consumer, String eventNo, String origin) {
        Limits limits = new Limits(eventNo);
        limits.required("consumer", consumer, 64);
        limits.required("event_no", eventNo, 64);
        limits.optional("origin", origin, 64);
    }
}
