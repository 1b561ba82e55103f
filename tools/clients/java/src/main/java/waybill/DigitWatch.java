package waybill;

import java.math.BigDecimal;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

/** Warns of the first event in which MySQL's JSON type rounds a number. It is thread-safe. */
final class DigitWatch {
    /** A double keeps every number of so many digits. */
    private static final int SAFE_DIGITS = 15;

    private final AtomicBoolean isDone = new AtomicBoolean();

    void look(Session session, List<Row> rows) throws SQLException {
        if (session.dialect() != Dialect.MYSQL || isDone.get()) return;
        for (Row row : rows) {
            if (!losesDigits(row.content.payload()) && !losesDigits(row.content.headers())) continue;
            if (!isDone.getAndSet(true) && !session.query(Dialect.MYSQL.sql("rounds")).isEmpty()) {
                System.getLogger("waybill").log(System.Logger.Level.WARNING, row.content.eventNo()
                        + ": a number in its payload loses digits (further such events are not named): MySQL's JSON"
                        + " type rounds numbers to about 16 digits, except 64-bit integers; write longer ones as"
                        + " strings, or make biz_outbox_event.event_payload LONGTEXT");
            }
            return;
        }
    }

    /** The text is valid JSON, or null. */
    private static boolean losesDigits(String json) {
        int at = 0;
        while (json != null && at < json.length()) {
            int from = at++;
            char first = json.charAt(from);
            if (first == '"') {
                while (json.charAt(at) != '"') at += json.charAt(at) == '\\' ? 2 : 1;
                at++;
            } else if (first == '-' || first >= '0' && first <= '9') {
                while (at < json.length() && "0123456789.eE+-".indexOf(json.charAt(at)) >= 0) at++;
                if (at - from > SAFE_DIGITS && isRounded(json.substring(from, at))) return true;
            }
        }
        return false;
    }

    private static boolean isRounded(String literal) {
        if (JsonParser.isExact(literal)) return false;
        try {
            return new BigDecimal(literal).compareTo(BigDecimal.valueOf(Double.parseDouble(literal))) != 0;
        } catch (NumberFormatException beyondDoubles) {
            return true;
        }
    }
}
