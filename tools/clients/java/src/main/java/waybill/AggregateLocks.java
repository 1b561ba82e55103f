package waybill;

import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;

/** Makes the transactions of one aggregate take turns, so that its events get their ids in commit order. */
final class AggregateLocks {
    private static final int MOST_NAMES = 1000;
    /** Every writer locks in the order of UTF-8's bytes, which is not that of Java's strings. */
    private static final Comparator<String> ORDER =
            Comparator.comparing(name -> name.getBytes(StandardCharsets.UTF_8), Arrays::compareUnsigned);

    private AggregateLocks() {
    }

    /** Locks the rows' aggregates. Returns the name of one that is left to {@code lock_and_insert}, or null. */
    static String take(Session session, List<Row> rows, boolean hasGenerator) throws SQLException {
        Dialect dialect = session.dialect();
        if (dialect == Dialect.SQLITE || rows.isEmpty()) return null;
        List<String> names = rows.stream().map(row -> row.content.aggregateType() + "/" + row.content.aggregateId())
                .distinct().sorted(ORDER).toList();
        if (dialect.isMysql()) {
            for (int at = 0; at < names.size(); at += MOST_NAMES) {
                List<String> some = names.subList(at, Math.min(names.size(), at + MOST_NAMES));
                String values = String.join(", ", Collections.nCopies(some.size(), dialect.parameter("name")));
                session.change(dialect.sql("lock").replace("{names}", values), some.toArray(String[]::new));
            }
            return null;
        }
        if (rows.size() == 1 && rows.get(0).id == null && !hasGenerator) return names.get(0);
        session.change(dialect.sql("lock"), JsonWriter.write(names));
        return null;
    }
}
