package waybill;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.List;

/** The settings that a connection needs to share an SQLite file with the relay. */
public final class Sqlite {
    private Sqlite() {
    }

    /**
     * Sets a busy timeout of 5 seconds, WAL mode and full synchronisation, and leaves checkpoints to the relay. Call it
     * outside a transaction. For BEGIN IMMEDIATE, put {@code transaction_mode=IMMEDIATE} in the connection's URL.
     */
    public static void configure(Connection connection) throws SQLException {
        for (String setting : List.of(
                "busy_timeout = 5000", "main.journal_mode = WAL", "synchronous = FULL", "wal_autocheckpoint = 0")) {
            try (Statement statement = connection.createStatement()) {
                statement.execute("PRAGMA " + setting);
            }
        }
    }
}
