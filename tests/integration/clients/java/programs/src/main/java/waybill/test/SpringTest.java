package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.test.Database.event;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import java.sql.Connection;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionTemplate;
import waybill.AppendResult;
import waybill.ChangeResult;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RecordingOutbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

@Timeout(300)
class SpringTest {
    @EnableAutoConfiguration
    static class WithJpa {
        @Bean
        Orders orders(TransactionalOutbox outbox) {
            return new Orders(outbox);
        }
    }

    @EnableAutoConfiguration
    static class WithJdbc {
        @TransactionalEventListener
        void afterCommit(FutureTask<?> task) {
            task.run();
        }
    }

    static class Orders {
        @PersistenceContext
        private EntityManager entities;
        private final TransactionalOutbox outbox;

        Orders(TransactionalOutbox outbox) {
            this.outbox = outbox;
        }

        @Transactional
        public void change(String note, Runnable beforeAppend, Runnable afterAppend) {
            entities.find(Purchase.class, 1L).note = note;
            beforeAppend.run();
            outbox.append(event(note));
            afterAppend.run();
        }
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#servers")
    void concurrentChangesOfOneOrderAreDeliveredInCommitOrder(Database database) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(4);
        try (ConfigurableApplicationContext context =
                Boot.start(WithJpa.class, database.jdbcUrl(), List.of(Boot.With.JPA))) {
            database.sql("INSERT INTO purchase (id, note) VALUES (1, '')");
            Orders orders = context.getBean(Orders.class);
            Purchase.UPDATES.clear();
            List<Callable<Object>> changes = IntStream.range(0, 200)
                    .mapToObj(at -> Executors.callable(() -> orders.change("C" + at, () -> { }, () -> { }))).toList();
            for (Future<Object> change : threads.invokeAll(changes)) change.get();
            List<String> committed = List.copyOf(Purchase.UPDATES);
            assertEquals(200, committed.size());
            assertThrows(ArithmeticException.class, () -> orders.change("undone", () -> { }, () -> {
                throw new ArithmeticException();
            }));
            assertEquals(committed, Database.members("id",
                    database.waybill("relay", "--to", "stdout:", "--drain")));

            // A failed flush must look as it would have at the commit, or the caller's retry would miss it.
            JdbcTemplate jdbc = context.getBean(JdbcTemplate.class);
            assertThrows(OptimisticLockingFailureException.class,
                    () -> orders.change("stale", () -> jdbc.update("DELETE FROM purchase"), () -> { }));
            jdbc.execute("ALTER TABLE biz_outbox_event ADD COLUMN buyer BIGINT");
            jdbc.execute("ALTER TABLE biz_outbox_event ALTER COLUMN buyer SET DEFAULT 7");
            jdbc.execute("ALTER TABLE biz_outbox_event ADD FOREIGN KEY (buyer) REFERENCES purchase (id)");
            assertThrows(DataIntegrityViolationException.class, () -> orders.change("bad", () -> { }, () -> { }));
        } finally {
            threads.shutdownNow();
        }
    }

    private static void checkChanges(TransactionalOutbox outbox) {
        Instant later = Instant.parse("2050-01-01T00:00:00Z");
        outbox.appendAll(List.of(event("now"), event("A").delay(Duration.ofHours(1)), event("B").notBefore(later)));
        assertEquals(ChangeResult.UNKNOWN, outbox.cancel("none"));
        assertEquals(ChangeResult.TOO_LATE, outbox.cancel("now"));
        assertEquals(ChangeResult.DONE, outbox.reschedule("A", later));
        assertEquals(AppendResult.Status.DUPLICATE, outbox.append(event("A").notBefore(later)).status());
        assertEquals(ChangeResult.DONE, outbox.cancel("A"));
        assertEquals(ChangeResult.DONE, outbox.cancel("A"));
        assertEquals(ChangeResult.TOO_LATE, outbox.reschedule("A", later));
        assertEquals(AppendResult.Status.CANCELLED, outbox.append(event("A").notBefore(later)).status());
        assertEquals(ChangeResult.DONE, outbox.reschedule("B", Duration.ofSeconds(-1)));
        assertEquals(ChangeResult.TOO_LATE, outbox.cancel("B"));
        assertThrows(InvalidEventException.class, () -> outbox.cancel(""));
    }

    @Test
    void theBeanAndTheRecordingOutboxCancelAlikeAndAPropertyDeclinesTheLock() throws Exception {
        RecordingOutbox recording = new RecordingOutbox();
        checkChanges(recording);
        assertEquals(List.of(true, false), List.of(recording.isCancelled("A"), recording.isCancelled("B")));
        try (Database database = Database.lastMysql(true); ConfigurableApplicationContext context =
                Boot.start(WithJdbc.class, database.jdbcUrl(), List.of(), "waybill.lock-aggregates=false")) {
            database.sql("DROP TABLE waybill_lock");
            TransactionalOutbox outbox = context.getBean(TransactionalOutbox.class);
            assertThrows(IllegalTransactionStateException.class, () -> outbox.cancel("A"));
            context.getBean(TransactionTemplate.class).executeWithoutResult(status -> checkChanges(outbox));
        }
    }

    @Test
    void theBeansJoinJdbcTransactionsAndTakeProperties() throws Exception {
        try (Database database = Database.sqlite();
                ConfigurableApplicationContext context = Boot.start(WithJdbc.class,
                        database.jdbcUrl() + "&journal_mode=WAL&synchronous=FULL&busy_timeout=5000", List.of(),
                        "spring.datasource.hikari.connection-init-sql=PRAGMA wal_autocheckpoint = 0",
                        "waybill.source=shop", "waybill.max-payload=1KB")) {
            TransactionalOutbox outbox = context.getBean(TransactionalOutbox.class);
            TransactionalInbox inbox = context.getBean(TransactionalInbox.class);
            TransactionTemplate transactions = context.getBean(TransactionTemplate.class);
            assertThrows(IllegalTransactionStateException.class, () -> outbox.append(event("outside")));
            assertThrows(IllegalTransactionStateException.class, () -> inbox.consumeOnce("billing", "outside"));
            FutureTask<?> late = new FutureTask<>(() -> outbox.append(event("after the commit")));
            transactions.executeWithoutResult(status -> {
                outbox.append(event("undone"));
                assertTrue(inbox.consumeOnce("billing", "E"));
                status.setRollbackOnly();
            });
            transactions.executeWithoutResult(status -> {
                assertTrue(inbox.consumeOnce("billing", "E"));
                assertFalse(inbox.consumeOnce("billing", "E"));
                assertTrue(inbox.consumeOnce("billing", "F", "eu"));
                assertTrue(inbox.consumeOnce("billing", "F", "us"));
                context.publishEvent(late);
                outbox.append(event("E").payload(Map.of("day", LocalDate.of(2030, 1, 2))));
                assertThrows(InvalidEventException.class, () -> outbox.append(event("bad").payload("x".repeat(1024))));
            });
            Throwable refusal = assertThrows(Exception.class, late::get).getCause();
            assertEquals(IllegalTransactionStateException.class, refusal.getClass());
            try (Connection connection = database.connect()) {
                assertEquals(List.of("shop {\"day\":\"2030-01-02\"}"),
                        Outbox.events(connection).stream().map(one -> one.source() + " " + one.payload()).toList());
            }
            database.sql("DROP TABLE biz_outbox_event");
            String message = assertThrows(DataAccessException.class,
                    () -> transactions.execute(status -> outbox.append(event("late")))).getMessage();
            assertTrue(message.contains("has no waybill tables"), message);
        }
    }
}
