package waybill;

/** An outbox that finds the current transaction itself. Spring Boot provides one, and tests can replace it. */
@FunctionalInterface
public interface TransactionalOutbox {
    /** Appends as {@link Outbox#append} does, and throws if no transaction is open. */
    AppendResult append(Event event);
}
