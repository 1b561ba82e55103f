package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.util.FileSystemUtils;
import waybill.Event;
import waybill.Outbox;
import waybill.Schema;
import waybill.Sqlite;
import waybill.StoredEvent;

/** A database with Waybill's tables, which is gone when it is closed. JUnit closes the arguments of a test. */
final class Database implements AutoCloseable {
    private final String driver;
    private final String server;
    private final String name = "waybill_java_" + UUID.randomUUID().toString().substring(0, 8);
    private final Path folder;
    private final String store;

    /** The server is null for SQLite. */
    private Database(String driver, String server) {
        this(driver, server, true);
    }

    private Database(String driver, String server, boolean hasTables) {
        this.driver = driver;
        this.server = server;
        try {
            folder = server == null ? Files.createTempDirectory(name) : null;
            store = server == null
                    ? "sqlite:" + folder.resolve("orders.db") : server.replaceFirst("/[^/?]*(\\?.*)?$", "/" + name);
            if (server != null) onServer("CREATE DATABASE " + name);
            try (Connection connection = connect()) {
                if (hasTables) Schema.create(connection);
            } catch (SQLException error) {
                close();
                throw error;
            }
        } catch (IOException | SQLException error) {
            throw new IllegalStateException(error);
        }
    }

    static Database sqlite() {
        return new Database("sqlite-jdbc", null);
    }

    static Stream<Database> mysql() {
        // The vectors pair each driver with each server, so here one driver a server is enough.
        List<String> urls = List.of(variable("WAYBILL_TEST_MYSQL").strip().split(" +"));
        return urls.stream()
                .map(url -> new Database(urls.indexOf(url) == 0 ? "mariadb-java-client" : "mysql-connector-j", url));
    }

    /** For tests that one server is enough for. */
    static Database lastMysql() {
        return lastMysql(true);
    }

    static Database lastMysql(boolean hasTables) {
        String[] urls = variable("WAYBILL_TEST_MYSQL").strip().split(" +");
        return new Database("mysql-connector-j", urls[urls.length - 1], hasTables);
    }

    static Database postgres() {
        return new Database("pgjdbc", variable("WAYBILL_TEST_POSTGRES"));
    }

    static Stream<Database> servers() {
        Stream<String> postgres = Stream.of(variable("WAYBILL_TEST_POSTGRES"));
        return Stream.concat(mysql(), postgres.map(url -> new Database("pgjdbc", url)));
    }

    static Stream<Database> all() {
        return Stream.concat(Stream.of(sqlite()), servers());
    }

    static Event event(String number) {
        return Event.of(number, "ORDER", 1, "ORDER_PAID").payload(Map.of());
    }

    /** Gives the outbox on MySQL the JSON columns of an older table, which round and refuse some payloads. */
    void useJsonColumns() throws SQLException {
        sql("ALTER TABLE biz_outbox_event MODIFY event_payload JSON NOT NULL, MODIFY event_headers JSON");
    }

    /** Lists the numbers of the committed events in the order of their ids. */
    List<String> numbers() throws SQLException {
        try (Connection connection = connect()) {
            return Outbox.events(connection).stream().map(StoredEvent::eventNo).toList();
        }
    }

    void append(Event... events) throws SQLException {
        try (Connection connection = begin()) {
            new Outbox().appendAll(connection, List.of(events));
            connection.commit();
        }
    }

    /** Waits until the query gives that value. The test's time limit ends the wait. */
    void await(String wanted, String query) throws SQLException, InterruptedException {
        try (Connection connection = connect()) {
            while (!wanted.equals(sql(connection, query))) Thread.sleep(50);
        }
    }

    static Path program() {
        return Path.of(variable("WAYBILL_COMMAND"));
    }

    boolean isPostgres() {
        return "pgjdbc".equals(driver);
    }

    String jdbcUrl() {
        return Drivers.jdbcUrl(driver, store);
    }

    Connection connect() throws SQLException {
        Connection connection = DriverManager.getConnection(jdbcUrl());
        if (server == null) Sqlite.configure(connection);
        return connection;
    }

    Connection begin() throws SQLException {
        Connection connection = connect();
        connection.setAutoCommit(false);
        return connection;
    }

    /** Runs a statement on a connection of its own, and returns the first value of its result, if it has one. */
    String sql(String sql) throws SQLException {
        try (Connection connection = connect()) {
            return sql(connection, sql);
        }
    }

    static String sql(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            if (!statement.execute(sql)) return null;
            ResultSet result = statement.getResultSet();
            return result.next() ? result.getString(1) : null;
        }
    }

    /** Runs the real command on this database, and returns what it prints. A verb may end with the URL's query. */
    String waybill(String verb, String... words) throws IOException, InterruptedException {
        String[] parts = verb.split("(?=\\?)");
        String url = parts.length > 1 ? store + parts[1] : store;
        List<String> command = new ArrayList<>(List.of(variable("WAYBILL_COMMAND"), parts[0], "--store", url));
        command.addAll(List.of(words));
        Path log = Files.createTempFile(name, ".log");
        Process process = new ProcessBuilder(command).redirectError(log.toFile()).start();
        String output = new String(process.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
        assertEquals(0, process.waitFor(), Files.readString(log));
        Files.delete(log);
        return output;
    }

    /** Returns the strings that members of that name have. Spring Boot 3 and 4 have no JSON parser in common. */
    static List<String> members(String name, String json) {
        Pattern member = Pattern.compile('"' + name + "\": ?\"([^\"]*)");
        return member.matcher(json).results().map(found -> found.group(1)).toList();
    }

    @Override
    public void close() throws SQLException, IOException {
        if (server == null) {
            FileSystemUtils.deleteRecursively(folder);
        } else {
            onServer("DROP DATABASE " + name + (isPostgres() ? " WITH (FORCE)" : ""));
        }
    }

    @Override
    public String toString() {
        return driver;
    }

    private void onServer(String sql) throws SQLException {
        try (Connection connection = DriverManager.getConnection(Drivers.jdbcUrl(driver, server))) {
            sql(connection, sql);
        }
    }

    private static String variable(String variable) {
        return Objects.requireNonNull(System.getenv(variable), variable + " is not set; tools/test sets it");
    }
}
