package waybill;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Runs the shared statements by name on a caller's connection. Every parameter and result is text or null. */
record Session(Connection connection, Dialect dialect) {
    private static final int MYSQL_NO_SUCH_TABLE = 1146;

    static Session inTransaction(Connection connection) throws SQLException {
        if (connection.getAutoCommit()) {
            throw new IllegalStateException("no transaction is open; call setAutoCommit(false) on the connection");
        }
        return new Session(connection, Dialect.of(connection));
    }

    /** Returns whether the statement changed a row. */
    boolean change(String name, String... values) throws SQLException {
        try {
            if ("insert".equals(name) && SqliteInserts.serves(connection)) {
                return bind(SqliteInserts.of(connection), values).executeUpdate() > 0;
            }
            try (PreparedStatement statement = connection.prepareStatement(dialect.sql(name))) {
                return bind(statement, values).executeUpdate() > 0;
            }
        } catch (SQLException error) {
            SqliteInserts.forget(connection, error);
            throw explained(error);
        }
    }

    List<String[]> query(String name, String... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(dialect.sql(name));
                ResultSet result = bind(statement, values).executeQuery()) {
            List<String[]> rows = new ArrayList<>();
            while (result.next()) {
                String[] row = new String[result.getMetaData().getColumnCount()];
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
        boolean isMissing = switch (dialect) {
            case SQLITE -> String.valueOf(error.getMessage()).matches("(?s).*no such table: (biz|waybill)_.*");
            case MYSQL, MARIADB -> error.getErrorCode() == MYSQL_NO_SUCH_TABLE;
            case POSTGRES -> "42P01".equals(error.getSQLState());
        };
        return isMissing ? new MissingTablesException(error) : error;
    }
}
