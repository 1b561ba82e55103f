package waybill;

import java.sql.SQLException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.time.temporal.ChronoUnit;

/** The database's time, and the zone of Waybill's tables. Times travel as numbers, which no driver shifts. */
record StoreClock(Instant now, ZoneId zone) {
    static StoreClock read(Session session) throws SQLException {
        String[] row = session.query("clock").get(0);
        return new StoreClock(instantOf(row[0]), row[1] == null ? ZoneOffset.UTC : ZoneId.of(row[1]));
    }

    /** Returns the microseconds since 1970 that a clock in the tables' zone shows at that instant. */
    String toStored(Instant time) {
        long seconds = time.getEpochSecond() + zone.getRules().getOffset(time).getTotalSeconds();
        return Long.toString(seconds * 1_000_000 + time.getNano() / 1000);
    }

    Instant fromStored(String micros) {
        return LocalDateTime.ofInstant(instantOf(micros), ZoneOffset.UTC).atZone(zone).toInstant();
    }

    private static Instant instantOf(String micros) {
        return Instant.EPOCH.plus(Long.parseLong(micros), ChronoUnit.MICROS);
    }
}
