package waybill;

import java.time.Duration;

/** A handler throws this to get the event again after a wait. It costs no attempt. */
public class RetryLaterException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** The wait that the handler has asked for. */
    private final Duration after;

    /** The relay keeps the wait between 0.1 seconds and 30 days. One that is not above 0 means a second. */
    public RetryLaterException(Duration after) {
        this(after, "not now");
    }

    /** The reason says what the event waits for. */
    public RetryLaterException(Duration after, String reason) {
        super(reason);
        this.after = after == null ? Duration.ZERO : after;
    }

    /** Returns the wait that the handler has asked for, or zero. */
    public final Duration after() {
        return after;
    }
}
