package waybill;

/** An inbox that finds the current transaction itself. Spring Boot provides one, and tests can replace it. */
@FunctionalInterface
public interface TransactionalInbox {
    /** Records the event as {@link Inbox} does, and throws if no transaction is open. */
    default boolean consumeOnce(String consumer, ReceivedEvent event) {
        return consumeOnce(consumer, event.eventNo(), event.origin());
    }

    /** Records a number with its store's origin. The default, for your own implementations, drops the origin. */
    default boolean consumeOnce(String consumer, String eventNo, String origin) {
        return consumeOnce(consumer, eventNo);
    }

    /** Records a number alone, which stands for its events in all stores. */
    boolean consumeOnce(String consumer, String eventNo);
}
