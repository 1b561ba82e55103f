package waybill;

import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;

/** Makes the transactions of one aggregate take turns, so that its events get their ids in commit order. */
final class AggregateLocks {
    static final String NONE = "[]";

    private static final int MOST_NAMES = 1000;
    /** Every writer locks in the order of UTF-8's bytes, which is not that of Java's strings. */
    private static final Comparator<String> ORDER =
            Comparator.comparing(name -> name.getBytes(StandardCharsets.UTF_8), Arrays::compareUnsigned);

    private AggregateLocks() {
    }

    /** Locks the rows' aggregates. Returns those that are left to PostgreSQL's {@code insert}, as a JSON array. */
    static String take(Session session, List<Row> rows, boolean hasGenerator) throws SQLException {
        Dialect dialect = session.dialect();
        if (dialect == Dialect.SQLITE || rows.isEmpty()) return NONE;
        List<String> names = rows.stream().map(row -> row.content.aggregateType() + "/" + row.content.aggregateId())
                .distinct().sorted(ORDER).toList();
        if (dialect.isMysql()) {
            for (int at = 0; at < names.size(); at += MOST_NAMES) {
                List<String> some = names.subList(at, Math.min(names.size(), at + MOST_NAMES));
                String values = String.join(", ", Collections.nCopies(some.size(), dialect.parameter("name")));
                session.change(dialect.sql("lock").replace("{names}", values), some.toArray(String[]::new));
            }
            return NONE;
        }
        String array = JsonWriter.write(names);
        boolean isDruid = session.isPostgresOnDruid();
        if (rows.size() == 1 && rows.get(0).id == null && !hasGenerator && !isDruid) return array;
        session.query(dialect.sql(isDruid ? "lock_pooled" : "lock"), array);
        return NONE;
    }
}
