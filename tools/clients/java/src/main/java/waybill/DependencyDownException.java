package waybill;

import java.time.Duration;

/** A handler throws this when something that it needs is down. The events of this type wait, and lose no attempt. */
public class DependencyDownException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    /** The wait that the handler has asked for. */
    private final Duration after;

    /** The relay chooses when to try again. */
    public DependencyDownException(String reason) {
        this(reason, Duration.ZERO, null);
    }

    /** The cause is only logged. */
    public DependencyDownException(String reason, Throwable cause) {
        this(reason, Duration.ZERO, cause);
    }

    /** {@code after} is the least wait before the next try, up to a day. */
    public DependencyDownException(String reason, Duration after) {
        this(reason, after, null);
    }

    /** Takes both the least wait and a cause. */
    public DependencyDownException(String reason, Duration after, Throwable cause) {
        super(reason, cause);
        this.after = after == null ? Duration.ZERO : after;
    }

    /** Returns the wait that the handler has asked for, or zero. */
    public final Duration after() {
        return after;
    }
}
