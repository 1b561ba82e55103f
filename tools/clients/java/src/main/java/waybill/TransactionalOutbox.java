package waybill;

import java.util.List;

/** An outbox that finds the current transaction itself. Spring Boot provides one, and tests can replace it. */
@FunctionalInterface
public interface TransactionalOutbox {
    /** Appends as {@link Outbox#append} does, and throws if no transaction is open. */
    AppendResult append(Event event);

    /** Appends as {@link Outbox#appendAll} does. The default, for your own implementations, appends one by one. */
    default List<AppendResult> appendAll(List<Event> events) {
        return events.stream().map(this::append).toList();
    }
}
