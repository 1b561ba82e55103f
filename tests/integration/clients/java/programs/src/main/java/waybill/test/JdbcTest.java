package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.test.Database.event;

import java.lang.reflect.Proxy;
import java.math.BigDecimal;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TimeZone;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.logging.Level;
import java.util.logging.Logger;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import waybill.AppendResult;
import waybill.AppendResult.Status;
import waybill.Dialect;
import waybill.Event;
import waybill.EventConflictException;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RawJson;
import waybill.Schema;

@Timeout(300)
class JdbcTest {
    private final Outbox outbox = new Outbox();

    @ParameterizedTest
    @MethodSource("waybill.test.Database#all")
    void aDelayIsTheSameInEveryZone(Database database) throws Exception {
        TimeZone original = TimeZone.getDefault();
        for (String zone : List.of("Asia/Shanghai", "America/New_York")) {
            TimeZone.setDefault(TimeZone.getTimeZone(zone));
            Instant before = Instant.now().minusMillis(5);
            try (Connection connection = database.begin()) {
                outbox.append(connection, event(zone).delay(Duration.ofMinutes(30)));
                connection.commit();
            } finally {
                TimeZone.setDefault(original);
            }
            Instant after = Instant.now().plusMillis(5);
            String due = Database.members("next_retry_time", database.waybill("show", "--json", zone)).get(0);
            Instant start = Instant.parse(due).minus(Duration.ofMinutes(30));
            assertTrue(start.isAfter(before) && start.isBefore(after), zone + ": " + due + " at " + before);
        }
        assertEquals("", database.waybill("relay", "--to", "stdout:", "--drain"));
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#servers")
    void theLoserOfARaceLearnsTheOutcome(Database database) throws Exception {
        int committed = Connection.TRANSACTION_READ_COMMITTED;
        assertEquals(Status.DUPLICATE, race(database, event("A"), event("A"), committed, true).status());
        Exception lost = assertThrows(
                Exception.class, () -> race(database, event("B"), event("B").topic("t"), committed, true));
        assertEquals("topic", ((EventConflictException) lost.getCause()).field());
        assertEquals(Status.INSERTED, race(database, event("C"), event("C"), committed, false).status());
        int repeatable = Connection.TRANSACTION_REPEATABLE_READ;
        if (database.isPostgres()) {
            Exception error = assertThrows(
                    Exception.class, () -> race(database, event("D"), event("D"), repeatable, true));
            assertEquals("40001", ((SQLException) error.getCause()).getSQLState());
        } else {
            assertEquals(Status.DUPLICATE, race(database, event("D"), event("D"), repeatable, true).status());
        }
        assertEquals("4", database.sql("SELECT count(*) FROM biz_outbox_event"));
    }

    private static boolean isInserting(Database database, Connection watcher) throws SQLException {
        if (database.isPostgres()) {
            return Database.sql(watcher, "SELECT 1 FROM pg_stat_activity WHERE datname = current_database()"
                    + " AND wait_event_type = 'Lock'") != null;
        }
        // MySQL 9 fails a query of information_schema.processlist while any session's statement holds an emoji.
        String name = watcher.getCatalog();
        try (Statement show = watcher.createStatement(); ResultSet sessions = show.executeQuery("SHOW PROCESSLIST")) {
            while (sessions.next()) {
                String statement = String.valueOf(sessions.getString("Info"));
                if (name.equals(sessions.getString("db")) && statement.contains("INSERT")) return true;
            }
        }
        return false;
    }

    /** Ends the first transaction when the second is inside its INSERT, and returns the second's result. */
    private AppendResult race(Database database, Event one, Event other, int isolation, boolean commits)
            throws Exception {
        try (Connection second = database.begin(); Connection first = database.begin();
                Connection watcher = database.connect()) {
            second.setTransactionIsolation(isolation);
            outbox.append(first, one);
            FutureTask<AppendResult> loser = new FutureTask<>(() -> outbox.append(second, other));
            new Thread(loser).start();
            while (!loser.isDone() && !isInserting(database, watcher)) Thread.sleep(5);
            if (commits) {
                first.commit();
            } else {
                first.rollback();
            }
            AppendResult result = loser.get();
            second.commit();
            return result;
        }
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#mysql")
    void whatMysqlWouldDamageOrRefuseIsExplained(Database database) throws SQLException {
        database.useJsonColumns();
        try (Connection connection = database.begin()) {
            Event half = event("E").headers(new RawJson("{\"a\":\"\\ud83d\"}"));
            assertEquals("event_headers",
                    assertThrows(InvalidEventException.class, () -> outbox.append(connection, half)).field());
            Database.sql(connection, "ALTER TABLE biz_outbox_event ADD UNIQUE KEY own (aggregate_id)");
            outbox.append(connection, event("A"));
            assertEquals(1062,
                    assertThrows(SQLException.class, () -> outbox.append(connection, event("B"))).getErrorCode());
        }
        String url = database.jdbcUrl().replace("jdbc:mariadb:", "jdbc:mysql:") + "&characterEncoding=ISO-8859-1";
        try (Connection connection = DriverManager.getConnection(url)) {
            connection.setAutoCommit(false);
            String message = assertThrows(SQLException.class, () -> outbox.append(connection, event("E"))).getMessage();
            assertTrue(message.contains("latin1") && message.contains("utf8mb4"), message);
        }
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#all")
    void aListTakesAsManyStatementsAsTwoEvents(Database database) throws SQLException {
        AtomicInteger statements = new AtomicInteger();
        try (Connection real = database.begin()) {
            Connection counted = (Connection) Proxy.newProxyInstance(getClass().getClassLoader(),
                    new Class<?>[] {Connection.class}, (proxy, method, arguments) -> {
                        if (method.getName().endsWith("Statement")) statements.incrementAndGet();
                        return method.invoke(real, arguments);
                    });
            outbox.append(real, event("old"));
            List<Integer> counts = new ArrayList<>();
            for (int size : List.of(2, 200)) {
                List<Event> events = new ArrayList<>(List.of(event("old")));
                for (int at = 0; at < size; at++) events.add(event(size + "." + at).delay(Duration.ofSeconds(at)));
                outbox.appendAll(counted, events);
                counts.add(statements.getAndSet(0));
            }
            assertEquals(counts.get(0), counts.get(1));
            // More shapes of lists than SQLite's statements are kept for.
            for (int size = 1; size <= 20; size++) {
                Stream<Event> events = Stream.generate(() -> Event.of("ORDER", 1, "PAID").payload(1));
                outbox.appendAll(real, events.limit(size).toList());
            }
            assertEquals(1 + 202 + 210, Outbox.events(real).size());
        }
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#mysql")
    void theFirstNumberThatMysqlRoundsIsLogged(Database database) throws Exception {
        database.useJsonColumns();
        List<String> warnings = new ArrayList<>();
        Logger log = Logger.getLogger("waybill");
        log.setLevel(Level.WARNING);
        log.setFilter(entry -> !warnings.add(entry.getMessage()));
        try (Connection connection = database.begin()) {
            outbox.append(connection, event("kept").payload(List.of(Long.MAX_VALUE, 0.1 + 0.2, new BigDecimal("1.50"),
                    "\" 1.123456789012345678")));
            BigDecimal amount = new BigDecimal("12345678901234567.89");
            outbox.appendAll(connection, List.of(event("plain"), event("rounded").payload(amount)));
            assertEquals(Status.DUPLICATE, outbox.append(connection, event("rounded").payload(amount)).status());
            assertEquals(Dialect.of(connection) == Dialect.MYSQL ? List.of("rounded") : List.of(),
                    warnings.stream().map(text -> text.split(":")[0]).toList());
        } finally {
            log.setFilter(null);
        }
    }

    @Test
    void sqliteIsConfiguredAndItsTablesAreKnown() throws Exception {
        try (Database database = Database.sqlite(); Connection connection = database.connect()) {
            for (var setting : Map.of("journal_mode", "wal", "synchronous", "2", "wal_autocheckpoint", "0",
                    "busy_timeout", "5000").entrySet()) {
                assertEquals(setting.getValue(), Database.sql(connection, "PRAGMA " + setting.getKey()));
            }
            ResultSet tables = connection.getMetaData().getTables(null, null, "%", new String[] {"TABLE"});
            while (tables.next()) assertTrue(Schema.isWaybillTable(tables.getString(3)), tables.getString(3));
            assertFalse(Schema.isWaybillTable("biz_order"));
        }
    }

    @Test
    void sqliteAppendsAgainAfterAFailedInsert() throws Exception {
        try (Database database = Database.sqlite(); Connection connection = database.begin()) {
            outbox.append(connection, event("A"));
            Database.sql(connection, "ALTER TABLE biz_outbox_event_archive RENAME TO away");
            assertThrows(SQLException.class, () -> outbox.append(connection, event("B")));
            Database.sql(connection, "ALTER TABLE away RENAME TO biz_outbox_event_archive");
            assertEquals(Status.INSERTED, outbox.append(connection, event("B")).status());
        }
    }

    @Test
    void h2IsRefusedWithAdvice() throws SQLException {
        try (Connection connection = DriverManager.getConnection("jdbc:h2:mem:")) {
            connection.setAutoCommit(false);
            String message = assertThrows(SQLException.class, () -> outbox.append(connection, event("E"))).getMessage();
            assertTrue(message.contains("RecordingOutbox"), message);
        }
    }
}
