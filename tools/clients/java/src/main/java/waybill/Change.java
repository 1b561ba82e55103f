package waybill;

import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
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
        String state = session.dialect().isMysql() ? changeById(session) : changeByNumber(session);
        if ("cancelled".equals(state)) return isCancel() ? ChangeResult.DONE : ChangeResult.TOO_LATE;
        return ChangeResult.valueOf(state.toUpperCase(Locale.ROOT));
    }

    private String changeByNumber(Session session) throws SQLException {
        Dialect dialect = session.dialect();
        boolean isChanged = isCancel() ? session.change(dialect.sql("cancel"), eventNo)
                : session.change(dialect.sql("reschedule"), storedDue(StoreClock.read(session)), eventNo);
        if (isChanged) return "done";
        List<String[]> found = session.query(dialect.sql("why_unchanged"), eventNo, eventNo);
        return found.isEmpty() ? "unknown" : found.get(0)[0];
    }

    /** On MySQL, an UPDATE by a number that is missing would lock a gap. */
    private String changeById(Session session) throws SQLException {
        Dialect dialect = session.dialect();
        List<String[]> found = session.query(dialect.sql("why_unchanged"), eventNo, eventNo);
        if (found.isEmpty()) return "unknown";
        String id = found.get(0)[1];
        if (id == null) return found.get(0)[0];
        StoreClock clock = StoreClock.read(session);
        String offset = clock.offset();
        String due = isCancel() ? null : storedDue(clock);
        boolean isChanged = isCancel() ? session.change(dialect.sql("cancel"), offset, id, eventNo, offset)
                : session.change(dialect.sql("reschedule"), offset, due, id, eventNo, offset);
        if (isChanged) return "done";
        List<String[]> latest = session.query(dialect.sql("why_unchanged_latest"), offset, due, id);
        return (latest.isEmpty() ? found : latest).get(0)[0];
    }

    private String storedDue(StoreClock clock) {
        return clock.toStored(due(clock.now()));
    }
}
