package waybill;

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
    private final Outbox options;
    private final Map<String, StoredEvent> events = new LinkedHashMap<>();
    private final Set<List<String>> consumed = new HashSet<>();

    /** Makes one with the default options. */
    public RecordingOutbox() {
        this(new Outbox());
    }

    /** Makes one with the source, limit, encoder and tracing of that outbox. */
    public RecordingOutbox(Outbox options) {
        this.options = options;
    }

    @Override
    public synchronized AppendResult append(Event event) {
        StoredEvent row = options.maker.rowOf(event);
        StoredEvent earlier = events.putIfAbsent(row.eventNo(), row);
        return earlier == null ? AppendResult.INSERTED : earlier.repeatedBy(row);
    }

    @Override
    public synchronized boolean consumeOnce(String consumer, String eventNo) {
        Inbox.validate(consumer, eventNo);
        return consumed.add(List.of(consumer, eventNo));
    }

    /** Lists the events in the order of appending. */
    public synchronized List<StoredEvent> events() {
        return List.copyOf(events.values());
    }

    /** Forgets what was appended and consumed. */
    public synchronized void clear() {
        events.clear();
        consumed.clear();
    }
}
