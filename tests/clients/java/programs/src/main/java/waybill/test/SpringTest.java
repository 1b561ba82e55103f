package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.test.ValuesTest.event;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceContext;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.sql.Connection;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.stream.IntStream;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.dao.DataAccessException;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionTemplate;
import shop.Shop;
import waybill.Event;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RecordingOutbox;
import waybill.StoredEvent;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;
import waybill.spring.SpringTransactions;

@Timeout(300)
class SpringTest {
    @EnableAutoConfiguration
    static class WithJpa {
        @Bean
        Orders orders(TransactionalOutbox outbox) {
            return new Orders(outbox);
        }
    }

    @EnableAutoConfiguration(exclude = HibernateJpaAutoConfiguration.class)
    static class WithJdbc {
        @TransactionalEventListener
        void afterCommit(FutureTask<?> task) {
            task.run();
        }
    }

    static class WithFake extends WithJdbc {
        @Bean
        RecordingOutbox fake(Outbox outbox) {
            return new RecordingOutbox(outbox);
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

    private static ConfigurableApplicationContext start(Class<?> application, String url, String... properties) {
        List<String> words = new ArrayList<>(List.of("spring.datasource.url=" + url, "logging.level.root=off",
                "spring.main.banner-mode=off", "spring.jpa.hibernate.ddl-auto=update",
                "spring.datasource.hikari.maximum-pool-size=4", "spring.data.jpa.repositories.enabled=false",
                "spring.main.web-application-type=" + (application == Shop.class ? "servlet" : "none")));
        words.addAll(List.of(properties));
        return SpringApplication.run(application, words.stream().map(word -> "--" + word).toArray(String[]::new));
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#servers")
    void concurrentChangesOfOneOrderAreDeliveredInCommitOrder(Database database) throws Exception {
        ExecutorService threads = Executors.newFixedThreadPool(4);
        try (ConfigurableApplicationContext context = start(WithJpa.class, database.jdbcUrl())) {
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
            assertEquals(committed, database.waybill("relay", "--to", "stdout:", "--order", "aggregate", "--drain")
                    .stream().map(delivered -> delivered.get("id").asText()).toList());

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

    @Test
    void theBeansJoinJdbcTransactionsAndTakeProperties() throws Exception {
        try (Database database = Database.sqlite();
                ConfigurableApplicationContext context = start(WithJdbc.class,
                        database.jdbcUrl() + "&journal_mode=WAL&synchronous=FULL&busy_timeout=5000",
                        "spring.datasource.hikari.connection-init-sql=PRAGMA wal_autocheckpoint = 0",
                        "waybill.source=shop", "waybill.max-payload=1KB", "spring.jackson.serialization."
                                + "write-dates-as-timestamps=true")) {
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
                context.publishEvent(late);
                outbox.append(event("E").payload(Map.of("day", LocalDate.of(2030, 1, 2))));
                for (Object bad : List.of("x".repeat(1024), List.of(Double.NaN), new double[] {Double.NaN})) {
                    assertThrows(InvalidEventException.class, () -> outbox.append(event("bad").payload(bad)));
                }
                DataSource proxy = new TransactionAwareDataSourceProxy(context.getBean(DataSource.class));
                assertFalse(SpringTransactions.inbox(proxy).consumeOnce("billing", "E"));
                TransactionalInbox other = SpringTransactions.inbox(new DriverManagerDataSource("jdbc:sqlite:"));
                assertThrows(IllegalTransactionStateException.class, () -> other.consumeOnce("billing", "E"));
            });
            Throwable refusal = assertThrows(Exception.class, late::get).getCause();
            assertEquals(IllegalTransactionStateException.class, refusal.getClass());
            try (Connection connection = database.connect()) {
                assertEquals(List.of("shop {\"day\":[2030,1,2]}"),
                        Outbox.events(connection).stream().map(one -> one.source() + " " + one.payload()).toList());
            }
            database.sql("DROP TABLE biz_outbox_event");
            String message = assertThrows(DataAccessException.class,
                    () -> transactions.execute(status -> outbox.append(event("late")))).getMessage();
            assertTrue(message.contains("has no waybill tables"), message);
        }
    }

    @Test
    void aFakeReplacesTheBeansOnH2() {
        try (ConfigurableApplicationContext context = start(WithFake.class, "jdbc:h2:mem:fake")) {
            context.getBean(TransactionalOutbox.class).append(Event.of("E", "ORDER", 1, "ORDER_PAID").payload(1));
            assertTrue(context.getBean(TransactionalInbox.class).consumeOnce("billing", "E"));
            assertEquals(List.of("waybill"),
                    context.getBean(RecordingOutbox.class).events().stream().map(StoredEvent::source).toList());
        }
    }

    @Test
    void theExampleBillsOnceForTwoDeliveries() throws Exception {
        try (Database database = Database.mysql().findFirst().orElseThrow();
                ConfigurableApplicationContext context = start(
                        Shop.class, database.jdbcUrl(), "server.address=127.0.0.1", "server.port=0")) {
            String shop = "http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port");
            HttpRequest order = HttpRequest.newBuilder(URI.create(shop + "/orders?cents=5990"))
                    .POST(HttpRequest.BodyPublishers.noBody()).build();
            assertEquals("1", HttpClient.newHttpClient().send(order, HttpResponse.BodyHandlers.ofString()).body());
            for (int delivery = 0; delivery < 2; delivery++) {
                // This is what a relay leaves that dies before it has recorded the delivery.
                database.sql("UPDATE biz_outbox_event SET publish_status = 0");
                database.waybill("relay", "--to", shop + "/billing?timeout=120s", "--lease", "200s", "--drain");
                assertEquals("2", database.sql("SELECT publish_status FROM biz_outbox_event"));
                assertEquals("5990", database.sql("SELECT billed FROM biz_order"));
            }
        }
    }
}
