package waybill;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;

/** Runs statements on a caller's connection. Every parameter and result is text or null. */
record Session(Connection connection, Dialect dialect) {
    private static final int MYSQL_NO_SUCH_TABLE = 1146;
    private static final List<Integer> MYSQL_MISSING_OR_DENIED = List.of(MYSQL_NO_SUCH_TABLE, 1142, 1143);
    private static final List<String> POSTGRES_MISSING_OR_DENIED = List.of("42P01", "42501");
    private static final Pattern NUMBERS = Pattern.compile("{numbers}", Pattern.LITERAL);

    static Session inTransaction(Connection connection) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("no transaction is open; call setAutoCommit(false) on the connection");
        }
        return new Session(connection, Dialect.of(connection));
    }

    /** A pool may parse what it runs, and Druid's wall filter refuses SQLite's ON CONFLICT. */
    boolean isPooledSqlite() {
        return dialect == Dialect.SQLITE && !SqliteStatements.serves(connection);
    }

    /** Returns whether the statement changed a row. */
    boolean change(String sql, String... values) throws SQLException {
        boolean isKept = SqliteStatements.serves(connection);
        try {
            PreparedStatement statement = isKept
                    ? SqliteStatements.take(connection, sql) : connection.prepareStatement(sql);
            boolean isChanged;
            try {
                isChanged = bind(statement, values).executeUpdate() > 0;
            } catch (SQLException | RuntimeException error) {
                // SQLite's driver ruins a statement on most errors, so it is not kept either.
                try (statement) {
                    throw error;
                }
            }
            if (isKept) {
                SqliteStatements.keep(connection, sql, statement);
            } else {
                statement.close();
            }
            return isChanged;
        } catch (SQLException error) {
            throw explained(error);
        }
    }

    /** Runs the shared statement of that name with the event numbers in each of its {@code {numbers}}. */
    List<String[]> queryNumbers(String name, List<String> numbers) throws SQLException {
        String[] parts = NUMBERS.split(dialect.sql(name), -1);
        List<String> values = new ArrayList<>();
        for (int part = 1; part < parts.length; part++) values.addAll(numbers);
        return query(String.join("?" + ", ?".repeat(numbers.size() - 1), parts), values.toArray(String[]::new));
    }

    List<String[]> query(String sql, String... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(sql);
                ResultSet result = bind(statement, values).executeQuery()) {
            List<String[]> rows = new ArrayList<>();
            int width = result.getMetaData().getColumnCount();
            while (result.next()) {
                String[] row = new String[width];
                for (int at = 0; at < row.length; at++) row[at] = result.getString(at + 1);
                rows.add(row);
            }
            return rows;
        } catch (SQLException error) {
            throw explained(error);
        }
    }

    private static PreparedStatement bind(PreparedStatement statement, String... values) throws SQLException {
        for (int at = 0; at < values.length; at++) statement.setString(at + 1, values[at]);
        return statement;
    }

    private SQLException explained(SQLException error) {
        boolean isMissingOrDenied = dialect.isMysql() ? MYSQL_MISSING_OR_DENIED.contains(error.getErrorCode())
                : POSTGRES_MISSING_OR_DENIED.contains(String.valueOf(error.getSQLState()));
        if (isMissingOrDenied && String.valueOf(error.getMessage()).contains("waybill_lock")) {
            return new MissingTablesException(MissingTablesException.NO_LOCK, error);
        }
        boolean isMissing = switch (dialect) {
            case SQLITE -> String.valueOf(error.getMessage()).matches("(?s).*no such table: (biz|waybill)_.*");
            case MYSQL, MARIADB -> error.getErrorCode() == MYSQL_NO_SUCH_TABLE;
            case POSTGRES -> "42P01".equals(error.getSQLState());
        };
        return isMissing ? new MissingTablesException(MissingTablesException.NO_TABLES, error) : error;
    }
}
