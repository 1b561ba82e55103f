package waybill;

import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.Instant;

/** The limits of the table's columns, with the messages that Waybill has in every language. */
final class Limits {
    static final int MAX_HEADERS = 64 * 1024;

    // These are the ends of MySQL's DATETIME.
    private static final Instant FIRST_TIME = Instant.parse("1000-01-01T00:00:00Z");
    private static final Instant END_OF_TIME = Instant.parse("+10000-01-01T00:00:00Z");

    private final String eventNo;

    Limits(String eventNo) {
        this.eventNo = eventNo;
    }

    void required(String column, String value, int most) {
        if (value == null || value.isEmpty()) throw refusal(column, "is required and must not be empty");
        optional(column, value, most);
    }

    void optional(String column, String value, int most) {
        if (value == null) return;
        if (!isUnicode(value)) throw refusal(column, "is not valid UTF-8", value);
        int length = value.codePointCount(0, value.length());
        if (length > most) throw refusal(column, "is " + length + " characters long, the limit is " + most);
        if (value.indexOf('\0') >= 0) throw refusal(column, "holds a NUL character", value);
    }

    void id(Long id) {
        if (id != null && id < 1) throw refusal("id", "is " + id + ", the smallest value is 1");
    }

    void size(String column, String json, long most) {
        if (!fits(json, most)) throw refusal(column, "is " + bytes(json) + " bytes long, the limit is " + most);
    }

    /** Returns when the event is due, or null for at once. */
    Instant due(Duration delay, Instant notBefore, Instant now) {
        if (delay != null && notBefore != null) {
            throw refusal("next_retry_time", "is given both as a delay and as an instant");
        }
        if (delay == null && notBefore == null) return null;
        // The delay is compared before it is added, which could overflow.
        Duration wait = delay != null ? delay : between(now, notBefore);
        if (wait.compareTo(between(now, FIRST_TIME)) < 0 || wait.compareTo(between(now, END_OF_TIME)) >= 0) {
            throw refusal("next_retry_time", "is outside the years 1000 to 9999");
        }
        return now.plus(wait);
    }

    InvalidEventException refusal(String column, String problem) {
        return new InvalidEventException(eventNo, column, column + " " + problem);
    }

    InvalidEventException refusal(String column, String problem, String value) {
        return refusal(column, problem + " (" + bytes(value) + " bytes)");
    }

    static boolean fits(String text, long most) {
        return 3L * text.length() <= most || bytes(text) <= most;
    }

    static int bytes(String text) {
        return text.getBytes(StandardCharsets.UTF_8).length;
    }

    /** Drivers would store half a surrogate pair as a question mark. */
    static boolean isUnicode(String text) {
        int at = 0;
        while (at < text.length()) {
            int point = text.codePointAt(at);
            if (point >= Character.MIN_SURROGATE && point <= Character.MAX_SURROGATE) return false;
            at += Character.charCount(point);
        }
        return true;
    }

    /** Duration.between throws and catches an exception for spans of more than 292 years. */
    private static Duration between(Instant from, Instant to) {
        return Duration.ofSeconds(to.getEpochSecond() - from.getEpochSecond(), to.getNano() - from.getNano());
    }
}
