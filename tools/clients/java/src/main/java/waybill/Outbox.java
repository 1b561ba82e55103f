package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;

/** Appends events in the caller's JDBC transaction. It is immutable, so all threads can share one. */
public final class Outbox {
    final RowMaker maker;
    private final boolean locksAggregates;
    private final DigitWatch digits = new DigitWatch();

    /** Makes an outbox with the source {@code waybill} and payloads of up to 1 MiB. */
    public Outbox() {
        this(new RowMaker("waybill", 1024 * 1024, null, TraceContext.automatic(), null), true);
    }

    private Outbox(RowMaker maker, boolean locksAggregates) {
        this.maker = maker;
        this.locksAggregates = locksAggregates;
    }

    private Outbox with(RowMaker other) {
        return new Outbox(other, locksAggregates);
    }

    /** Returns a copy that names this producer in events that name none. */
    public Outbox withSource(String source) {
        return with(new RowMaker(source, maker.maxPayload(), maker.encoder(), maker.tracing(), maker.ids()));
    }

    /** Returns a copy that refuses payloads of more bytes than this. */
    public Outbox withMaxPayload(long bytes) {
        if (bytes < 1) throw new IllegalArgumentException("the largest payload must be at least 1 byte");
        return with(new RowMaker(maker.source(), bytes, maker.encoder(), maker.tracing(), maker.ids()));
    }

    /** Returns a copy that serialises with this. The built-in encoder takes maps, collections, records and scalars. */
    public Outbox withEncoder(JsonEncoder encoder) {
        Objects.requireNonNull(encoder, "encoder");
        return with(new RowMaker(maker.source(), maker.maxPayload(), encoder, maker.tracing(), maker.ids()));
    }

    /** Returns a copy that asks this for the current trace, or null, instead of OpenTelemetry. */
    public Outbox withTracing(Supplier<TraceContext> current) {
        Objects.requireNonNull(current, "current");
        return with(new RowMaker(maker.source(), maker.maxPayload(), maker.encoder(), current, maker.ids()));
    }

    /** Returns a copy that asks this for the id of each event that has none, instead of leaving it to the database. */
    public Outbox withIdGenerator(EventIdGenerator ids) {
        Objects.requireNonNull(ids, "ids");
        return with(new RowMaker(maker.source(), maker.maxPayload(), maker.encoder(), maker.tracing(), ids));
    }

    /**
     * Returns a copy that does or does not lock its aggregates until the transaction ends. By default it does, so that
     * their events are in commit order.
     */
    public Outbox withLockAggregates(boolean isOn) {
        return new Outbox(maker, isOn);
    }

    /**
     * Appends the event, unless it is stored already. It never begins, commits or rolls back a transaction. By default
     * it waits for any other transaction that has appended to the same aggregate.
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
        String toLock = locksAggregates ? AggregateLocks.take(session, rows, maker.ids() != null) : null;
        maker.giveIds(rows);
        StoreClock clock = null;
        for (Row row : rows) {
            if (row.content.notBefore() == null) continue;
            if (clock == null) clock = StoreClock.read(session);
            Limits limits = new Limits(row.content.eventNo());
            row.due = clock.toStored(limits.due(row.event.delay, row.event.notBefore, clock.now()));
        }
        digits.look(session, rows);
        new RowWriter(session, clock == null ? null : clock.toStored(clock.now()), toLock).writeAll(rows);
        return rows.stream().map(Row::result).toList();
    }

    /**
     * Cancels an event that is not due yet, in the connection's transaction. Cancelling it again is DONE too.
     *
     * @throws InvalidEventException if no event could have the number
     * @throws IllegalStateException if the connection is in auto-commit mode
     * @throws SQLException as the driver threw it, or a {@link MissingTablesException}
     */
    public ChangeResult cancel(Connection connection, String eventNo) throws SQLException {
        return Change.cancel(eventNo).run(Session.inTransaction(connection));
    }

    /** Makes an event that is not due yet wait this long from now, by the database's clock. It throws as cancel. */
    public ChangeResult reschedule(Connection connection, String eventNo, Duration delay) throws SQLException {
        return Change.move(eventNo, delay).run(Session.inTransaction(connection));
    }

    /** Makes an event that is not due yet wait until this instant. It throws as {@link #cancel} does. */
    public ChangeResult reschedule(Connection connection, String eventNo, Instant notBefore) throws SQLException {
        return Change.move(eventNo, notBefore).run(Session.inTransaction(connection));
    }

    /** Lists the outbox table in the order of appending, for tests. It needs no transaction, and omits the archive. */
    public static List<StoredEvent> events(Connection connection) throws SQLException {
        Session session = new Session(connection, Dialect.of(connection));
        StoreClock clock = StoreClock.read(session);
        return session.query(session.dialect().sql("events")).stream().map(row -> StoredEvent.of(row, clock)).toList();
    }
}
