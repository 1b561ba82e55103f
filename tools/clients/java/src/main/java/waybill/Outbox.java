package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.sql.SQLTransientException;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;

/** Appends events in the caller's JDBC transaction. It is immutable, so all threads can share one. */
public final class Outbox {
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final List<Integer> MYSQL_BAD_JSON = List.of(3140, 3157, 4025);
    private static final int ROUNDS = 5;

    final RowMaker maker;

    /** Makes an outbox with the source {@code waybill} and payloads of up to 1 MiB. */
    public Outbox() {
        this(new RowMaker("waybill", 1024 * 1024, null, TraceContext.automatic()));
    }

    private Outbox(RowMaker maker) {
        this.maker = maker;
    }

    /** Returns a copy that names this producer in events that name none. */
    public Outbox withSource(String source) {
        return new Outbox(new RowMaker(source, maker.maxPayload(), maker.encoder(), maker.tracing()));
    }

    /** Returns a copy that refuses payloads of more bytes than this. */
    public Outbox withMaxPayload(long bytes) {
        if (bytes < 1) throw new IllegalArgumentException("the largest payload must be at least 1 byte");
        return new Outbox(new RowMaker(maker.source(), bytes, maker.encoder(), maker.tracing()));
    }

    /** Returns a copy that serialises with this. The built-in encoder takes maps, collections, records and scalars. */
    public Outbox withEncoder(JsonEncoder encoder) {
        Objects.requireNonNull(encoder, "encoder");
        return new Outbox(new RowMaker(maker.source(), maker.maxPayload(), encoder, maker.tracing()));
    }

    /** Returns a copy that asks this for the current trace, or null, instead of OpenTelemetry. */
    public Outbox withTracing(Supplier<TraceContext> current) {
        Objects.requireNonNull(current, "current");
        return new Outbox(new RowMaker(maker.source(), maker.maxPayload(), maker.encoder(), current));
    }

    /**
     * Appends the event, unless its number is taken. It never begins, commits or rolls back a transaction.
     *
     * @throws InvalidEventException if a value does not fit its column
     * @throws IllegalStateException if the connection is in auto-commit mode
     * @throws SQLException as the driver threw it, or a {@link MissingTablesException}
     */
    public AppendResult append(Connection connection, Event event) throws SQLException {
        StoredEvent row = maker.rowOf(event);
        Session session = Session.inTransaction(connection);
        String number = row.eventNo();
        String due = null;
        if (row.notBefore() != null) {
            StoreClock clock = StoreClock.read(session);
            due = clock.toStored(new Limits(number).due(event, clock.now()));
        }
        // The event that has the number may be purged before it is read, which frees the number.
        for (int round = 1; round <= ROUNDS; round++) {
            boolean isMysql = session.dialect().isMysql();
            boolean mayBeFree = !isMysql || looksFree(session, number);
            if (mayBeFree && insert(session, row, due, round == ROUNDS)) return AppendResult.INSERTED;
            List<String[]> found = isMysql && mayBeFree
                    ? session.query("find_latest", number) : session.query("find", number, number);
            if (!found.isEmpty()) return eventOf(found.get(0), null).repeatedBy(row);
        }
        throw new SQLTransientException("the event was neither inserted nor found; has the table another unique key?");
    }

    /** Lists the outbox table in the order of appending, for tests. It needs no transaction, and omits the archive. */
    public static List<StoredEvent> events(Connection connection) throws SQLException {
        Session session = new Session(connection, Dialect.of(connection));
        StoreClock clock = StoreClock.read(session);
        return session.query("events").stream().map(row -> eventOf(row, clock)).toList();
    }

    private static boolean looksFree(Session session, String number) throws SQLException {
        String state = session.query("look", number, number).get(0)[0];
        if ("free".equals(state) || "taken".equals(state)) return "free".equals(state);
        throw new SQLNonTransientException("the connection's character set is " + state
                + ", which would damage text; use utf8mb4 (characterEncoding=UTF-8)");
    }

    private static boolean insert(Session session, StoredEvent row, String due, boolean isLast) throws SQLException {
        String[] values = {row.eventNo(), row.aggregateType(), row.aggregateId(), row.eventType(),
            Integer.toString(row.version()), row.source(), row.channel(), row.topic(), row.routingKey(), row.payload(),
            row.headers(), row.traceId(), row.remark(), Integer.toString(row.maxAttempts()), due, row.eventNo()};
        if (!session.dialect().isMysql()) return session.change("insert", values);
        try {
            return session.change("insert", Arrays.copyOf(values, values.length - 1));
        } catch (SQLException error) {
            // A duplicate that is never found is in a key of the application's, which the driver's error names.
            if (error.getErrorCode() == MYSQL_DUPLICATE_KEY && !isLast) return false;
            if (!MYSQL_BAD_JSON.contains(error.getErrorCode())) throw error;
            String message = String.valueOf(error.getMessage());
            boolean isHeaders = message.contains("event_headers");
            // MariaDB's code also stands for constraints that the application has added.
            if (session.dialect() == Dialect.MARIADB && !isHeaders && !message.contains("event_payload")) throw error;
            InvalidEventException refusal = new Limits(row.eventNo()).refusal(
                    isHeaders ? "event_headers" : "event_payload",
                    (isHeaders ? "is not a valid JSON object" : "is not valid JSON")
                            + " for this server, which limits depth, numbers and escapes");
            refusal.initCause(error);
            throw refusal;
        }
    }

    /** Without a clock, the row has only the columns that are compared. */
    private static StoredEvent eventOf(String[] columns, StoreClock clock) {
        String[] row = Arrays.copyOf(columns, 15);
        return new StoredEvent(row[0], row[1], row[2], row[3], Integer.parseInt(row[4]), row[5], row[6], row[7], row[8],
                row[9], row[10], row[11], row[12], row[13] == null ? 0 : Integer.parseInt(row[13]),
                row[14] == null ? null : clock.fromStored(row[14]));
    }
}
