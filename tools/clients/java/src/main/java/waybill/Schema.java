package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;
import java.util.Locale;
import java.util.stream.Stream;

/** Waybill's tables, for migrations and tests. {@code waybill init} upgrades them later. */
public final class Schema {
    private Schema() {
    }

    /** Returns the single statements that create the tables in a database that has none of them. */
    public static List<String> statements(Dialect dialect) {
        String script = Dialect.resource(dialect.name().toLowerCase(Locale.ROOT) + ".sql").replace("\r\n", "\n");
        return Stream.of(script.split(";\n\n")).map(String::strip).filter(sql -> !sql.isEmpty()).toList();
    }

    /** The same as {@link #statements(Dialect)}. The preset is {@code production} or null, and changes nothing. */
    public static List<String> statements(Dialect dialect, String preset) {
        if (preset != null && !"production".equals(preset)) {
            throw new IllegalArgumentException("the preset must be 'production' or null, not '" + preset + "'");
        }
        return statements(dialect);
    }

    /** Runs the statements. MySQL and MariaDB commit an open transaction when they create a table. */
    public static void create(Connection connection) throws SQLException {
        create(connection, null);
    }

    /** The same as {@link #create(Connection)}. The preset is {@code production} or null, and changes nothing. */
    public static void create(Connection connection, String preset) throws SQLException {
        for (String sql : statements(Dialect.of(connection), preset)) {
            try (Statement statement = connection.createStatement()) {
                statement.execute(sql);
            }
        }
    }

    /** Tells whether a migration tool should leave the table alone. */
    public static boolean isWaybillTable(String name) {
        return Stream.of("biz_outbox_event", "biz_message_", "biz_event_", "waybill_")
                .anyMatch(name.toLowerCase(Locale.ROOT)::startsWith);
    }
}
