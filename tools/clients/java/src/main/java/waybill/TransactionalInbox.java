package waybill;

/** An inbox that finds the current transaction itself. Spring Boot provides one, and tests can replace it. */
@FunctionalInterface
public interface TransactionalInbox {
    /** Records the number as {@link Inbox#consumeOnce} does, and throws if no transaction is open. */
    boolean consumeOnce(String consumer, String eventNo);
}
