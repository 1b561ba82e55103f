package waybill;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;

/** An outbox that finds the current transaction itself. Spring Boot provides one, and tests can replace it. */
@FunctionalInterface
public interface TransactionalOutbox {
    /** Appends as {@link Outbox#append} does, and throws if no transaction is open. */
    AppendResult append(Event event);

    /** Appends as {@link Outbox#appendAll} does. The default, for your own implementations, appends one by one. */
    default List<AppendResult> appendAll(List<Event> events) {
        List<AppendResult> results = new ArrayList<>();
        EventConflictException first = null;
        for (Event event : events) {
            try {
                results.add(append(event));
            } catch (EventConflictException conflict) {
                if (first == null) first = conflict;
            }
        }
        if (first != null) throw first;
        return results;
    }

    /** Cancels as {@link Outbox#cancel} does. The default, for your own implementations, is not supported. */
    default ChangeResult cancel(String eventNo) {
        throw new UnsupportedOperationException("this outbox does not implement cancel");
    }

    /** Makes an event that is not due yet wait this long from now. The default is not supported. */
    default ChangeResult reschedule(String eventNo, Duration delay) {
        throw new UnsupportedOperationException("this outbox does not implement reschedule");
    }

    /** Makes an event that is not due yet wait until this instant. The default is not supported. */
    default ChangeResult reschedule(String eventNo, Instant notBefore) {
        throw new UnsupportedOperationException("this outbox does not implement reschedule");
    }
}
