package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;

/** Appends events in the caller's JDBC transaction. It is immutable, so all threads can share one. */
public final class Outbox {
    final RowMaker maker;
    private final DigitWatch digits = new DigitWatch();

    /** Makes an outbox with the source {@code waybill} and payloads of up to 1 MiB. */
    public Outbox() {
        this(new RowMaker("waybill", 1024 * 1024, null, TraceContext.automatic(), null));
    }

    private Outbox(RowMaker maker) {
        this.maker = maker;
    }

    /** Returns a copy that names this producer in events that name none. */
    public Outbox withSource(String source) {
        return new Outbox(new RowMaker(source, maker.maxPayload(), maker.encoder(), maker.tracing(), maker.ids()));
    }

    /** Returns a copy that refuses payloads of more bytes than this. */
    public Outbox withMaxPayload(long bytes) {
        if (bytes < 1) throw new IllegalArgumentException("the largest payload must be at least 1 byte");
        return new Outbox(new RowMaker(maker.source(), bytes, maker.encoder(), maker.tracing(), maker.ids()));
    }

    /** Returns a copy that serialises with this. The built-in encoder takes maps, collections, records and scalars. */
    public Outbox withEncoder(JsonEncoder encoder) {
        Objects.requireNonNull(encoder, "encoder");
        return new Outbox(new RowMaker(maker.source(), maker.maxPayload(), encoder, maker.tracing(), maker.ids()));
    }

    /** Returns a copy that asks this for the current trace, or null, instead of OpenTelemetry. */
    public Outbox withTracing(Supplier<TraceContext> current) {
        Objects.requireNonNull(current, "current");
        return new Outbox(new RowMaker(maker.source(), maker.maxPayload(), maker.encoder(), current, maker.ids()));
    }

    /** Returns a copy that asks this for the id of each event that has none, instead of leaving it to the database. */
    public Outbox withIdGenerator(EventIdGenerator ids) {
        Objects.requireNonNull(ids, "ids");
        return new Outbox(new RowMaker(maker.source(), maker.maxPayload(), maker.encoder(), maker.tracing(), ids));
    }

    /**
     * Appends the event, unless it is stored already. It never begins, commits or rolls back a transaction.
     *
     * @throws EventConflictException if another event has the number; the transaction is still usable
     * @throws InvalidEventException if a value does not fit its column
     * @throws IllegalStateException if the connection is in auto-commit mode
     * @throws SQLException as the driver threw it, also for an id that another event has, or a
     *     {@link MissingTablesException}
     */
    public AppendResult append(Connection connection, Event event) throws SQLException {
        return appendAll(connection, List.of(event)).get(0);
    }

    /**
     * Appends the events in their order, with a few statements for each 1,000, and answers for each as {@link #append}
     * would. All are validated before any is written, and the first conflict is thrown when all others are written.
     * After an SQLException, roll back: some may be written.
     */
    public List<AppendResult> appendAll(Connection connection, List<Event> events) throws SQLException {
        List<Row> rows = maker.rowsOf(events);
        Session session = Session.inTransaction(connection);
        maker.giveIds(rows);
        StoreClock clock = null;
        for (Row row : rows) {
            if (row.content.notBefore() == null) continue;
            if (clock == null) clock = StoreClock.read(session);
            row.due = clock.toStored(new Limits(row.content.eventNo()).due(row.event, clock.now()));
        }
        digits.look(session, rows);
        new RowWriter(session, clock == null ? null : clock.toStored(clock.now())).writeAll(rows);
        return rows.stream().map(Row::result).toList();
    }

    /** Lists the outbox table in the order of appending, for tests. It needs no transaction, and omits the archive. */
    public static List<StoredEvent> events(Connection connection) throws SQLException {
        Session session = new Session(connection, Dialect.of(connection));
        StoreClock clock = StoreClock.read(session);
        return session.query(session.dialect().sql("events")).stream().map(row -> StoredEvent.of(row, clock)).toList();
    }
}
