package waybill;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Keeps the latest prepared INSERTs of each SQLite connection. That driver has no cache of its own, and preparing a
 * statement takes longer than running it. Weak keys would not help, because a statement refers to its connection.
 */
final class SqliteStatements {
    private static final int MOST_A_CONNECTION = 8;
    private static final Map<Connection, Map<String, PreparedStatement>> KEPT = new ConcurrentHashMap<>();

    private SqliteStatements() {
    }

    /** A pool's wrapper is left alone, since it has to see each statement to know that a rollback is needed. */
    static boolean serves(Connection connection) {
        return connection.getClass().getName().startsWith("org.sqlite.");
    }

    /** Hands out a statement. The caller must close it, or return it to {@link #keep}. */
    static PreparedStatement take(Connection connection, String sql) throws SQLException {
        Map<String, PreparedStatement> kept = KEPT.get(connection);
        if (kept == null) {
            // Closing a connection has freed its statements, so only the entry is left to remove.
            for (Connection other : KEPT.keySet()) {
                if (other.isClosed()) KEPT.remove(other);
            }
            return connection.prepareStatement(sql);
        }
        synchronized (kept) {
            PreparedStatement statement = kept.remove(sql);
            return statement == null ? connection.prepareStatement(sql) : statement;
        }
    }

    static void keep(Connection connection, String sql, PreparedStatement statement) throws SQLException {
        Map<String, PreparedStatement> kept = KEPT.computeIfAbsent(connection, key -> new LinkedHashMap<>());
        synchronized (kept) {
            if (kept.putIfAbsent(sql, statement) != null) statement.close();
            if (kept.size() <= MOST_A_CONNECTION) return;
            Iterator<PreparedStatement> byAge = kept.values().iterator();
            PreparedStatement oldest = byAge.next();
            byAge.remove();
            oldest.close();
        }
    }
}
