package waybill;

import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.function.ToLongFunction;
import java.util.stream.Stream;

/**
 * How the handlers of one table are doing.
 *
 * @param state whether events arrive. All instances share it, so it is for alerts and not for probes
 * @param summary one line that gives the reason for the state
 * @param backlog the number of events that wait, or null if the relay has not told
 * @param dead the number of events that are retried no more, or null likewise
 * @param oldest the age of the oldest event that waits, or null likewise
 * @param delivered the successes since the present relay started
 * @param retried the failures since then that asked for a retry
 * @param rejected the rejections since then
 * @param restarts the number of relays that have ended unasked
 * @param ready whether this instance's relay runs and can use its store, which is what a probe should ask
 */
public record HandlerStatus(State state, String summary, Long backlog, Long dead, Duration oldest, long delivered,
        long retried, long rejected, long restarts, boolean ready) {

    /** Makes a status that is ready unless its state is unknown. */
    public HandlerStatus(State state, String summary, Long backlog, Long dead, Duration oldest, long delivered,
            long retried, long rejected, long restarts) {
        this(state, summary, backlog, dead, oldest, delivered, retried, rejected, restarts, state != State.UNKNOWN);
    }

    /** The verdicts of {@code waybill check}. */
    public enum State { OK, WARNING, CRITICAL, UNKNOWN }

    /** Reads the relay's message {@code status}. */
    static HandlerStatus of(Map<?, ?> message, long restarts) {
        State state = Stream.of(State.values())
                .filter(one -> one.name().equalsIgnoreCase((String) message.get("state")))
                .findFirst().orElse(State.UNKNOWN);
        Duration oldest = message.get("oldest_seconds") instanceof Number seconds
                ? Duration.ofMillis(Math.round(seconds.doubleValue() * 1000)) : null;
        ToLongFunction<String> count = name -> message.get(name) instanceof Long number ? number : 0;
        boolean ready = Boolean.TRUE.equals(message.get("ready"));
        return new HandlerStatus(state, Objects.toString(message.get("summary"), ""), (Long) message.get("backlog"),
                (Long) message.get("dead"), oldest, count.applyAsLong("delivered"), count.applyAsLong("retried"),
                count.applyAsLong("rejected"), restarts, ready);
    }

    /** Returns a status for a relay that gives no answer, with the counts of this one. */
    HandlerStatus unanswered(State verdict, String why) {
        return new HandlerStatus(verdict, why, null, null, null, delivered, retried, rejected, restarts, false);
    }
}
