package waybill;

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
}
