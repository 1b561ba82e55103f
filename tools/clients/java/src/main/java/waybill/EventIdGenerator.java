package waybill;

/** Makes the ids of events, as MyBatis-Plus's {@code IdWorker::getId} does. It must be thread-safe. */
@FunctionalInterface
public interface EventIdGenerator {
    /** Returns a positive id that no other event has. Ids decide the order of delivery, so they should rise. */
    long nextId();
}
