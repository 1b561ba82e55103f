package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.micrometer.core.instrument.MeterRegistry;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.BeanUtils;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.OverridingClassLoader;
import org.springframework.core.annotation.Order;
import org.springframework.core.env.MapPropertySource;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionAspectSupport;
import org.springframework.transaction.support.TransactionTemplate;
import waybill.HandlerEvent;
import waybill.RawJson;
import waybill.ReceivedEvent;
import waybill.RejectedEventException;
import waybill.TransactionalOutbox;
import waybill.spring.SpringTransactions;
import waybill.spring.WaybillHandler;
import waybill.spring.WaybillHandlers;
import waybill.spring.WaybillHandlersAutoConfiguration;

@Timeout(300)
class SpringHandlersTest {
    record Line(long unitPrice) {
    }

    @EnableAutoConfiguration
    static class Idle {
    }

    @EnableAutoConfiguration
    static class Billing {
        @Autowired JdbcTemplate jdbc;

        @Bean
        ApplicationRunner first(TransactionTemplate transactions, TransactionalOutbox outbox) {
            return arguments -> transactions.execute(transaction -> {
                jdbc.execute("CREATE TABLE handled (note TEXT)");
                return outbox.append(Database.event("E1").payload(new RawJson("[{\"unit_price\":7}]")));
            });
        }

        @Order(1)
        @WaybillHandler(value = "ORDER_PAID", inbox = "billing")
        @Transactional(isolation = Isolation.REPEATABLE_READ)
        void bill(List<Line> lines, HandlerEvent event) throws IOException {
            jdbc.update("INSERT INTO handled VALUES (? || current_setting('transaction_isolation'))",
                    "attempt " + event.attempt() + ", price " + lines.get(0).unitPrice() + ", ");
            if (event.attempt() == 1) throw new IOException("@Transactional alone would commit after this");
            if (event.attempt() == 2) TransactionAspectSupport.currentTransactionStatus().setRollbackOnly();
            if (event.attempt() == 3) assertThrows(DataAccessException.class, () -> jdbc.execute("SELECT 1 / 0"));
        }

        @WaybillHandler("ORDER_PAID")
        void afterBilling(HandlerEvent event) {
            if (event.attempt() == 4) throw new IllegalStateException("the first handler gets the event again");
        }

        @WaybillHandler(value = "*", table = "biz_message_event")
        @Transactional
        void refuse(ReceivedEvent event, String body) {
            jdbc.update("INSERT INTO handled VALUES ('rolled back by the proxy')");
            throw new RejectedEventException(event.eventNo() + " has " + body);
        }
    }

    private static ConfigurableApplicationContext serve(Class<?> application, String url, Path program) {
        return Boot.start(application, url, List.of(Boot.With.SHOP, Boot.With.ACTUATOR), "spring.config.name=none",
                "spring.sql.init.mode=never", "server.address=127.0.0.1", "server.port=0",
                "management.endpoint.health.show-details=always", "management.health.diskspace.enabled=false",
                "spring.jackson.property-naming-strategy=SNAKE_CASE", "spring.main.lazy-initialization=true",
                "waybill.handlers.program=" + program, "waybill.handlers.create-tables=true",
                "waybill.handlers.store-options.max_payload=2MiB",
                "waybill.handlers.arguments=--retry,50ms;attempts=5");
    }

    /** Returns the HTTP status and the body. */
    private static String health(ConfigurableApplicationContext context, String path) throws IOException {
        String port = context.getEnvironment().getProperty("local.server.port");
        var request = (HttpURLConnection)
                URI.create("http://127.0.0.1:" + port + "/actuator/health" + path).toURL().openConnection();
        try (InputStream body = request.getResponseCode() < 400 ? request.getInputStream() : request.getErrorStream()) {
            return request.getResponseCode() + " " + new String(body.readAllBytes(), StandardCharsets.UTF_8);
        }
    }

    private static void awaitHealth(ConfigurableApplicationContext context, String own, int whole) throws Exception {
        while (!health(context, "/waybill").contains('"' + own + '"')) Thread.sleep(100);
        assertEquals(whole + "", health(context, "").substring(0, 3));
    }

    private static void awaitMeter(ConfigurableApplicationContext context, double wanted, String name, String... tags)
            throws InterruptedException {
        var meter = context.getBean(MeterRegistry.class).get("waybill.handlers." + name)
                .tag("table", "biz_message_event").tags(tags).meter();
        while (meter.measure().iterator().next().getValue() != wanted) Thread.sleep(100);
    }

    @Test
    void methodsServeTwoTablesAndShowInHealthAndMeters(@TempDir Path folder) throws Exception {
        Path program = Files.createSymbolicLink(folder.resolve("waybill"), Database.program());
        try (Database database = Database.postgres()) {
            database.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public");
            try (ConfigurableApplicationContext context = serve(Billing.class, database.jdbcUrl(), program)) {
                database.await("2", "SELECT publish_status FROM biz_outbox_event");
                awaitHealth(context, "UP", 200);
                database.sql("INSERT INTO biz_message_event (event_no, event_type, biz_type, biz_id, event_source,"
                        + " event_payload) VALUES ('M1', 'ODD', 'ORDER', '1', 'shop', '[]')");
                awaitMeter(context, 1, "dead");
                assertTrue(database.sql("SELECT fail_reason FROM biz_message_event").contains("M1 has []"));
                assertEquals("attempt 4, price 7, repeatable read",
                        database.sql("SELECT string_agg(note, ';') FROM handled"));
                awaitHealth(context, "WARNING", 200);
                awaitMeter(context, 1, "events", "outcome", "rejected");
                database.sql("INSERT INTO biz_outbox_event (event_no, event_type, aggregate_type, aggregate_id,"
                        + " event_source, publish_channel, event_payload, create_time) VALUES"
                        + " ('OLD', 'UNHANDLED', 'ORDER', 'old', 'shop', 'MQ', '{}', '2020-01-01')");
                awaitHealth(context, "CRITICAL", 200);

                Files.delete(program);
                ProcessHandle.current().children().forEach(ProcessHandle::destroyForcibly);
                awaitHealth(context, "DOWN", 503);
                awaitMeter(context, 1, "restarts");
                context.getBean(WaybillHandlers.class).stop();
                Files.createSymbolicLink(program, Database.program());
                context.getBean(WaybillHandlers.class).start();
                awaitMeter(context, 1, "dead");
                awaitMeter(context, 1, "events", "outcome", "rejected");
            }
            assertEquals(0, ProcessHandle.current().children().count());
        }
    }

    @Test
    void withoutAHandlerNothingStartsOrShows() throws Exception {
        try (ConfigurableApplicationContext context = serve(Idle.class, "jdbc:h2:mem:", Path.of("/missing"))) {
            String health = health(context, "");
            assertTrue(health.startsWith("200") && !health.contains("\"waybill\""), health);
            assertNull(context.getBean(MeterRegistry.class).find("waybill.handlers.dead").meter());
        }
    }

    /** Starts a context with one bean on H2, and returns the messages of its failure. */
    private static String refusal(Object bean, boolean isEnabled) {
        try (var context = new AnnotationConfigApplicationContext()) {
            DataSource source = new DriverManagerDataSource("jdbc:h2:mem:");
            context.getEnvironment().getPropertySources()
                    .addFirst(new MapPropertySource("test", Map.of("waybill.handlers.enabled", isEnabled)));
            context.register(WaybillHandlersAutoConfiguration.class);
            Map.of("bean", bean, "source", source, "manager", new DataSourceTransactionManager(source),
                    "inbox", SpringTransactions.inbox(source)).forEach(context.getBeanFactory()::registerSingleton);
            context.refresh();
            return "";
        } catch (RuntimeException failure) {
            return failure + ": " + failure.getCause();
        }
    }

    static class Library {
        void use(Line line) { }
    }

    static class Unreadable {
        @WaybillHandler("A") void on(Line line) { }
    }

    static class Heir extends Unreadable {
    }

    @Test
    void aMissingClassFailsTheStartOnlyInABeanWithHandlers() throws Exception {
        ClassLoader withoutLine = new OverridingClassLoader(getClass().getClassLoader()) {
            @Override
            protected Class<?> loadClassForOverriding(String name) throws ClassNotFoundException {
                if (name.equals(Line.class.getName())) throw new ClassNotFoundException(name);
                return name.startsWith("waybill.test.") ? super.loadClassForOverriding(name) : null;
            }
        };
        assertEquals("", refusal(BeanUtils.instantiateClass(withoutLine.loadClass(Library.class.getName())), true));
        for (Class<?> type : List.of(Unreadable.class, Heir.class)) {
            String refusal = refusal(BeanUtils.instantiateClass(withoutLine.loadClass(type.getName())), true);
            assertTrue(refusal.contains(type.getName() + " cannot be read"), refusal);
        }
    }

    @Test
    void whatCannotWorkFailsTheStartUnlessHandlersAreOff() {
        Map.<String, Object>of("must not be @Async", new Object() {
            @Async @WaybillHandler("A") void on() { }
        }, "must return void", new Object() {
            @WaybillHandler("A") Future<Void> on() {
                return null;
            }
        }, "one payload", new Object() {
            @WaybillHandler("A") void on(String text, byte[] bytes) { }
        }, "Jackson mapper", new Object() {
            @WaybillHandler("A") void on(Line line) { }
        }, "propagation REQUIRED", new Object() {
            @Transactional(propagation = Propagation.REQUIRES_NEW)
            @WaybillHandler(value = "A", inbox = "a") void on() { }
        }, "inbox name 'types'", new Object() {
            @WaybillHandler(value = {"A", "B"}, inbox = "types") void one() { }
            @WaybillHandler(value = "B", inbox = "types") void two() { }
        }, "does not run on H2", new Object() {
            @WaybillHandler("A") void on() { }
        }).forEach((wanted, bean) -> {
            String refusal = refusal(bean, true);
            assertTrue(refusal.contains(wanted), wanted + " is not in: " + refusal);
            assertEquals("", refusal(bean, false));
        });
    }
}
