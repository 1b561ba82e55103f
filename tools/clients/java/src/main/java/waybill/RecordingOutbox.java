package waybill;

import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;

/**
 * An outbox and inbox in memory, for tests on H2 or without a database. It is thread-safe. It refuses and compares
 * events as the real one does, but knows no transactions, so a rollback undoes nothing.
 */
public final class RecordingOutbox implements TransactionalOutbox, TransactionalInbox {
    private final Map<String, Holder> events = new LinkedHashMap<>();
    private final Set<Long> ids = new HashSet<>();
    /** The origins that each pair of a consumer and a number was recorded with. */
    private final Map<List<String>, Set<String>> consumed = new HashMap<>();
    private final boolean hasOwnOptions;
    private Outbox options;

    /** Makes one with the default options. As a bean in Spring Boot, it gets those of the application's outbox. */
    public RecordingOutbox() {
        options = new Outbox();
        hasOwnOptions = false;
    }

    /** Makes one with the source, limit, encoder, tracing and id generator of that outbox. */
    public RecordingOutbox(Outbox options) {
        this.options = options;
        hasOwnOptions = true;
    }

    /** Takes the options of that outbox, unless the constructor was given some. */
    public synchronized void defaultTo(Outbox outbox) {
        if (!hasOwnOptions) options = outbox;
    }

    @Override
    public AppendResult append(Event event) {
        return appendAll(List.of(event)).get(0);
    }

    /** Throws an IllegalStateException for an id that another event has. */
    @Override
    public synchronized List<AppendResult> appendAll(List<Event> given) {
        List<Row> rows = options.maker.rowsOf(given);
        options.maker.giveIds(rows);
        StoreClock clock = new StoreClock(Instant.now(), ZoneOffset.UTC);
        String now = clock.toStored(clock.now());
        for (Row row : rows) {
            if (row.content.notBefore() != null) row.due = clock.toStored(row.content.notBefore());
            if (!events.containsKey(row.content.eventNo()) && row.id != null && !ids.add(row.id)) {
                throw new IllegalStateException("another event has the id " + row.id);
            }
            row.holder = events.computeIfAbsent(row.content.eventNo(), number -> Holder.written(row, now));
        }
        return rows.stream().map(Row::result).toList();
    }

    @Override
    public ChangeResult cancel(String eventNo) {
        return apply(Change.cancel(eventNo));
    }

    @Override
    public ChangeResult reschedule(String eventNo, Duration delay) {
        return apply(Change.move(eventNo, delay));
    }

    @Override
    public ChangeResult reschedule(String eventNo, Instant notBefore) {
        return apply(Change.move(eventNo, notBefore));
    }

    private synchronized ChangeResult apply(Change change) {
        Holder holder = events.get(change.eventNo());
        if (holder == null) return ChangeResult.UNKNOWN;
        if (holder.isCancelled()) return change.isCancel() ? ChangeResult.DONE : ChangeResult.TOO_LATE;
        StoreClock clock = new StoreClock(Instant.now(), ZoneOffset.UTC);
        StoredEvent old = holder.content();
        if (old.notBefore() == null || !old.notBefore().isAfter(clock.now())) return ChangeResult.TOO_LATE;
        Instant due = change.isCancel() ? old.notBefore() : change.due(clock.now());
        StoredEvent content = new StoredEvent(old.eventNo(), old.aggregateType(), old.aggregateId(), old.eventType(),
                old.version(), old.source(), old.channel(), old.topic(), old.routingKey(), old.payload(), old.headers(),
                old.traceId(), old.remark(), old.maxAttempts(), due);
        Long passed = change.isCancel() || !due.isAfter(clock.now()) ? Long.valueOf(clock.toStored(clock.now())) : null;
        events.put(old.eventNo(), new Holder(content, change.isCancel(), Long.valueOf(clock.toStored(due)), passed));
        return ChangeResult.DONE;
    }

    /** Tells whether an event has this number and was cancelled. */
    public synchronized boolean isCancelled(String eventNo) {
        return events.containsKey(eventNo) && events.get(eventNo).isCancelled();
    }

    @Override
    public boolean consumeOnce(String consumer, String eventNo) {
        return consumeOnce(consumer, eventNo, null);
    }

    @Override
    public synchronized boolean consumeOnce(String consumer, String eventNo, String origin) {
        Inbox.validate(consumer, eventNo, origin);
        boolean isNewNumber = consumed.putIfAbsent(List.of(consumer, eventNo), new HashSet<>()) == null;
        if (origin == null || origin.isEmpty()) return isNewNumber;
        Set<String> origins = consumed.get(List.of(consumer, eventNo));
        return origins.add(origin) && (isNewNumber || origins.size() > 1);
    }

    /** Lists the events in the order of appending, the cancelled ones too. */
    public synchronized List<StoredEvent> events() {
        return events.values().stream().map(Holder::content).toList();
    }

    /** Forgets what was appended and consumed. */
    public synchronized void clear() {
        events.clear();
        ids.clear();
        consumed.clear();
    }
}
