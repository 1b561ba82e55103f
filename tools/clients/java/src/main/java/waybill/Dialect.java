package waybill;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.Map;
import java.util.stream.Collectors;

/** The databases that Waybill runs on. MySQL and MariaDB differ only in their schema. */
public enum Dialect {
    SQLITE("sqlite", ""), MYSQL("mysql", "transaction_isolation"), MARIADB("mysql", "tx_isolation"),
    POSTGRES("postgres", "");

    private final Map<String, String> statements;

    /** Resolves the comments by which the statement {@code look} adapts to the server: Druid's wall refuses them. */
    Dialect(String family, String isolationVariable) {
        statements = resource("statements.txt").lines().filter(line -> line.startsWith(family + "."))
                .map(line -> line.replaceFirst("/\\*!80000 AND @@transaction_isolation (.*?)\\*/ /\\*M!.*?\\*/",
                        "AND @@" + isolationVariable + " $1"))
                .map(line -> line.substring(family.length() + 1).split("=", 2))
                .collect(Collectors.toUnmodifiableMap(parts -> parts[0], parts -> parts[1]));
    }

    /** Tells the connection's dialect from what its driver knows, without asking the server. */
    public static Dialect of(Connection connection) throws SQLException {
        DatabaseMetaData about = connection.getMetaData();
        String product = about.getDatabaseProductName();
        return switch (product) {
            case "SQLite" -> SQLITE;
            case "PostgreSQL" -> POSTGRES;
            // MySQL's driver calls both servers MySQL.
            case "MySQL", "MariaDB" -> about.getDatabaseProductVersion().contains("MariaDB") ? MARIADB : MYSQL;
            default -> throw new SQLFeatureNotSupportedException("Waybill does not run on " + product
                    + "; use SQLite, MySQL, MariaDB or PostgreSQL, or a RecordingOutbox in tests");
        };
    }

    boolean isMysql() {
        return this == MYSQL || this == MARIADB;
    }

    String sql(String name) {
        return statements.get(name);
    }

    /** Returns what stands for a value of the column in a list of rows. */
    String parameter(String column) {
        return statements.getOrDefault("value_" + column, "?");
    }

    static String resource(String name) {
        try (InputStream in = Dialect.class.getResourceAsStream("sql/" + name)) {
            if (in == null) throw new IOException("waybill/sql/" + name + " is not on the class path");
            return new String(in.readAllBytes(), StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
