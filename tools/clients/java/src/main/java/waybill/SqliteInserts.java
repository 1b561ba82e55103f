package waybill;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Keeps the prepared INSERT of each SQLite connection. That driver has no cache of its own, and preparing the statement
 * takes longer than running it. Weak keys would not help, because a statement refers to its connection.
 */
final class SqliteInserts {
    private static final Map<Connection, PreparedStatement> KEPT = new ConcurrentHashMap<>();

    private SqliteInserts() {
    }

    /** A pool's wrapper is left alone, since it has to see each statement to know that a rollback is needed. */
    static boolean serves(Connection connection) {
        return connection.getClass().getName().startsWith("org.sqlite.");
    }

    static PreparedStatement of(Connection connection) throws SQLException {
        PreparedStatement statement = KEPT.get(connection);
        if (statement != null) return statement;
        // Closing a connection has freed its statement, so only the entry is left to remove.
        for (Connection other : KEPT.keySet()) {
            if (other.isClosed()) KEPT.remove(other);
        }
        statement = connection.prepareStatement(Dialect.SQLITE.sql("insert"));
        KEPT.put(connection, statement);
        return statement;
    }

    /** The driver ruins a statement on most errors. */
    static void forget(Connection connection, SQLException error) {
        PreparedStatement statement = KEPT.remove(connection);
        try {
            if (statement != null) statement.close();
        } catch (SQLException again) {
            error.addSuppressed(again);
        }
    }
}
