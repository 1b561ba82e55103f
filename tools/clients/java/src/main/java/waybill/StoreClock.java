package waybill;

import java.sql.SQLException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.temporal.ChronoUnit;

/** The database's time, and the zone of Waybill's tables. Times travel as numbers, which no driver shifts. */
record StoreClock(Instant now, ZoneId zone) {
    /** The last year stands for "never" in every zone, and an offset could push it out of range. */
    private static final Instant NEVER = Instant.parse("9999-01-01T00:00:00Z");

    static StoreClock read(Session session) throws SQLException {
        String[] row = session.query(session.dialect().sql("clock")).get(0);
        return new StoreClock(instantOf(row[0]), row[1] == null ? ZoneOffset.UTC : ZoneId.of(row[1]));
    }

    /** Returns the microseconds since 1970 that a clock in the tables' zone shows at that instant. */
    String toStored(Instant time) {
        long seconds = time.getEpochSecond() + zoneAt(time).getRules().getOffset(time).getTotalSeconds();
        return Long.toString(seconds * 1_000_000 + time.getNano() / 1000);
    }

    /** Returns by how many microseconds the tables' zone is ahead of UTC now. */
    String offset() {
        return Long.toString(zone.getRules().getOffset(now).getTotalSeconds() * 1_000_000L);
    }

    Instant fromStored(String micros) {
        Instant local = instantOf(micros);
        return LocalDateTime.ofInstant(local, ZoneOffset.UTC).atZone(zoneAt(local)).toInstant();
    }

    private ZoneId zoneAt(Instant time) {
        return time.isBefore(NEVER) ? zone : ZoneOffset.UTC;
    }

    private static Instant instantOf(String micros) {
        return Instant.EPOCH.plus(Long.parseLong(micros), ChronoUnit.MICROS);
    }
}
