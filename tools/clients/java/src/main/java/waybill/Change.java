package waybill;

import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Objects;

/** A valid request to move an event, or to cancel it if it has no time. tools/clients/README.md has the steps. */
record Change(String eventNo, Duration delay, Instant notBefore) {
    Change {
        Limits limits = new Limits(eventNo);
        limits.required("event_no", eventNo, 64);
        limits.due(delay, notBefore, Instant.now());
    }

    static Change cancel(String eventNo) {
        return new Change(eventNo, null, null);
    }

    static Change move(String eventNo, Duration delay) {
        return new Change(eventNo, Objects.requireNonNull(delay, "delay"), null);
    }

    static Change move(String eventNo, Instant notBefore) {
        return new Change(eventNo, null, Objects.requireNonNull(notBefore, "notBefore"));
    }

    boolean isCancel() {
        return delay == null && notBefore == null;
    }

    Instant due(Instant now) {
        return new Limits(eventNo).due(delay, notBefore, now);
    }

    ChangeResult run(Session session) throws SQLException {
        Dialect dialect = session.dialect();
        StoreClock clock = dialect.isMysql() || !isCancel() ? StoreClock.read(session) : null;
        String due = isCancel() ? null : clock.toStored(due(clock.now()));
        List<String> values = new ArrayList<>(isCancel() ? List.of(eventNo) : List.of(due, eventNo));
        if (dialect.isMysql()) {
            values.add(0, clock.offset());
            values.add(clock.offset());
        }
        if (session.change(dialect.sql(isCancel() ? "cancel" : "reschedule"), values.toArray(String[]::new))) {
            return ChangeResult.DONE;
        }
        List<String[]> found = dialect.isMysql()
                ? session.query(dialect.sql("why_unchanged_latest"), clock.offset(), due, eventNo) : List.of();
        if (found.isEmpty()) found = session.query(dialect.sql("why_unchanged"), eventNo, eventNo);
        String state = found.isEmpty() ? "unknown" : found.get(0)[0];
        if ("cancelled".equals(state)) return isCancel() ? ChangeResult.DONE : ChangeResult.TOO_LATE;
        return ChangeResult.valueOf(state.toUpperCase(Locale.ROOT));
    }
}
