package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.AppendResult.Status.DUPLICATE;
import static waybill.AppendResult.Status.INSERTED;
import static waybill.test.Database.event;

import com.alibaba.druid.pool.DruidDataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import waybill.AppendResult;
import waybill.ChangeResult;
import waybill.Dialect;
import waybill.Event;
import waybill.EventConflictException;
import waybill.Inbox;
import waybill.Outbox;
import waybill.RawJson;
import waybill.Schema;
import waybill.internal.StoreLogin;

/** The package behind Druid's wall filter, which refuses every statement that its own parser can't read. */
@Timeout(300)
class DruidTest {
    private final Outbox outbox = new Outbox();

    private static DruidDataSource walled(Database database) throws SQLException {
        DruidDataSource pool = new DruidDataSource();
        pool.setUrl(database.jdbcUrl());
        pool.setValidationQuery("SELECT 1");
        pool.setFilters("stat,wall");
        return pool;
    }

    /** Has every optional column, and a number that makes the package ask whether MySQL rounds it. */
    private static Event full(String number) {
        return event(number).payload(new RawJson("[0.12345678901234567890123]")).headers(Map.of("a", "b")).version(2)
                .channel("HTTP").topic("t").routingKey("k").traceId("1").remark("r").maxAttempts(3)
                .delay(Duration.ofHours(1));
    }

    private List<AppendResult.Status> append(Connection connection, Event... events) throws SQLException {
        return outbox.appendAll(connection, List.of(events)).stream().map(AppendResult::status).toList();
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#all")
    void appendsAndTheInboxPass(Database database) throws Exception {
        database.append(event("archived"));
        database.waybill("relay", "--to", "stdout:", "--drain");
        database.waybill("archive", "--before", "2999-01-01T00:00:00Z");
        try (DruidDataSource pool = walled(database); Connection connection = pool.getConnection()) {
            Exception refusal = assertThrows(SQLException.class, () -> Database.sql(connection, "SELECT 1; SELECT 2"));
            assertTrue(refusal.getMessage().contains("sql injection violation"), refusal.getMessage());
            assertTrue(StoreLogin.of(pool).url().contains("waybill_java_"));
            connection.setAutoCommit(false);
            assertEquals(List.of(INSERTED), append(connection, event("A")));
            assertEquals(List.of(DUPLICATE), append(connection, event("A")));
            assertEquals(List.of(DUPLICATE), append(connection, event("archived")));
            assertEquals(List.of(INSERTED), append(connection, full("B")));
            assertThrows(EventConflictException.class,
                    () -> append(connection, event("C"), event("B"), event("archived")));
            assertEquals(List.of(INSERTED, INSERTED), append(connection, full("D").id(100), event("E").id(101)));
            assertTrue(Inbox.consumeOnce(connection, "billing", "A"));
            assertFalse(Inbox.consumeOnce(connection, "billing", "A"));
            assertFalse(Inbox.consumeOnce(connection, "billing", "A", "eu"));
            assertTrue(Inbox.consumeOnce(connection, "billing", "A", "us"));
            assertEquals(ChangeResult.DONE, outbox.reschedule(connection, "B", Duration.ofHours(2)));
            assertEquals(ChangeResult.DONE, outbox.cancel(connection, "B"));
            assertEquals(ChangeResult.TOO_LATE, outbox.cancel(connection, "archived"));
            assertEquals(5, Outbox.events(connection).size());
            connection.commit();
        }
        assertEquals(List.of("A", "B", "C", "D", "E"), database.numbers());
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#servers")
    void anAppendTakesTheLockThatOtherWritersWaitFor(Database database) throws Exception {
        try (DruidDataSource pool = walled(database); Connection connection = pool.getConnection();
                Connection other = database.connect()) {
            boolean isPostgres = Dialect.of(other) == Dialect.POSTGRES;
            connection.setAutoCommit(false);
            append(connection, event("A"));
            // Without a cap, these would exhaust PostgreSQL's table of locks.
            for (int list = 0; isPostgres && list < 400; list++) {
                append(connection, IntStream.range(50 * list, 50 * list + 50)
                        .mapToObj(at -> Event.of("BULK", at, "T").payload(1)).toArray(Event[]::new));
            }
            Database.sql(other, isPostgres ? "SET lock_timeout = 100" : "SET innodb_lock_wait_timeout = 1");
            other.setAutoCommit(false);
            String message = assertThrows(SQLException.class, () -> append(other, event("B"))).getMessage();
            assertTrue(message.contains("timeout"), message);
            connection.rollback();
        }
    }

    @Test
    void theSchemaAndTheLockingReadOfMysqlPass() throws Exception {
        try (Database database = Database.lastMysql(false); DruidDataSource pool = walled(database);
                Connection connection = pool.getConnection()) {
            Schema.create(connection);
            connection.setAutoCommit(false);
            // This read takes the snapshot, so only a locking read finds the event that follows.
            assertEquals(List.of(), Outbox.events(connection));
            database.append(event("A"));
            assertEquals(List.of(DUPLICATE), append(connection, event("A")));
        }
    }
}
