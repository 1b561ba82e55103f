package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.lang.reflect.Method;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.ThrowingConsumer;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.TestPropertySource;
import org.springframework.transaction.support.TransactionTemplate;
import waybill.HandlerEvent;
import waybill.spring.WaybillHandler;
import waybill.spring.WaybillHandlers;
import waybill.spring.WaybillHandlersAutoConfiguration;

/** Handlers in a team's tests. These drive Spring's test framework as JUnit's extension does, in a known order. */
@Timeout(300)
class SpringContextsTest {
    private static Path file;
    private static JdbcTemplate jdbc;

    static class Mailer {
        final BlockingQueue<String> got = new LinkedBlockingQueue<>();
        @Autowired ThreadPoolTaskScheduler scheduler;

        @WaybillHandler("MAIL")
        void mail(HandlerEvent event) {
            got.add(event.eventNo());
        }

        @WaybillHandler("SLOW")
        void slow(HandlerEvent event) throws Exception {
            got.add(event.eventNo());
            Thread.sleep(500);
            scheduler.submit(() -> { }).get();
        }
    }

    static class Jobs {
        @WaybillHandler("PAID")
        void plan() {
            jdbc.update("INSERT INTO biz_message_event (event_no, event_type, biz_type, biz_id, event_source,"
                    + " event_payload) VALUES ('job', 'JOB', 'ORDER', '1', 'shop', '{}')");
        }

        @WaybillHandler(value = "JOB", table = "biz_message_event")
        void work() {
            add("receipt", "MAIL");
        }
    }

    @SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.NONE,
            classes = {ThreadPoolTaskScheduler.class, Mailer.class, Jobs.class, WaybillHandlersAutoConfiguration.class},
            properties = {"spring.config.name=none", "logging.level.root=off", "spring.main.banner-mode=off",
                "waybill.handlers.create-tables=true"})
    static class Usual {
        @Autowired WaybillHandlers handlers;
        @Autowired Mailer mailer;

        @DynamicPropertySource
        static void database(DynamicPropertyRegistry properties) {
            properties.add("waybill.handlers.store", () -> file.toString());
            properties.add("waybill.handlers.program", () -> Database.program().toString());
        }
    }

    @TestPropertySource(properties = "mailer=mock")
    static class Mocked extends Usual {
    }

    @TestPropertySource(properties = "waybill.handlers.auto-startup=false")
    static class Draining extends Usual {
    }

    @BeforeEach
    void newDatabase(@TempDir Path folder) {
        file = folder.resolve("shop.db");
        jdbc = new JdbcTemplate(new DriverManagerDataSource("jdbc:sqlite:" + file + "?busy_timeout=60000"));
    }

    private static void add(String no, String type) {
        jdbc.update("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source,"
                + " publish_channel, event_payload) VALUES (?, 'ORDER', ?, ?, 'shop', 'MQ', '{}')", no, no, type);
    }

    private static void runClass(Usual test, ThrowingConsumer<Usual> body) throws Throwable {
        TestContextManager manager = new TestContextManager(test.getClass());
        Method method = Object.class.getMethod("toString");
        manager.beforeTestClass();
        manager.prepareTestInstance(test);
        manager.beforeTestMethod(test, method);
        try {
            body.accept(test);
        } finally {
            manager.afterTestMethod(test, method, null);
            manager.afterTestClass();
        }
    }

    private static void close(Class<?> type) {
        new TestContextManager(type).getTestContext().markApplicationContextDirty(null);
    }

    @Test
    void cachedContextsTakeNoEventsOfOtherTests() throws Throwable {
        Usual first = new Usual();
        runClass(first, test -> assertThrows(IllegalStateException.class, test.handlers::drain));
        runClass(new Mocked(), test -> {
            assertFalse(first.handlers.isRunning());
            for (int n = 0; n < 20; n++) add("E" + n, "MAIL");
            for (int n = 0; n < 20; n++) test.mailer.got.take();
        });
        runClass(new Draining(), test -> {
            add("drained", "MAIL");
            assertEquals(1, test.handlers.drain().size());
        });
        runClass(new Usual(), test -> {
            add("own", "MAIL");
            assertEquals("own", first.mailer.got.take());
        });
        List.of(Usual.class, Mocked.class, Draining.class).forEach(SpringContextsTest::close);
    }

    @Test
    void aDrainFollowsEventsFromTableToTableAndRefusesATransaction() throws Throwable {
        runClass(new Draining(), test -> {
            add("paid", "PAID");
            var transactions = new TransactionTemplate(new DataSourceTransactionManager(jdbc.getDataSource()));
            assertTrue(assertThrows(IllegalStateException.class,
                    () -> transactions.execute(open -> test.handlers.drain())).getMessage().contains("@Transactional"));
            assertEquals(List.of("paid", "job", "receipt"),
                    test.handlers.drain().stream().map(HandlerEvent::eventNo).toList());
        });
        close(Draining.class);
    }

    @Test
    void handlersStopBeforeTheSchedulerDoes() throws Throwable {
        runClass(new Usual(), test -> {
            add("slow", "SLOW");
            test.mailer.got.take();
            close(Usual.class);
        });
        assertEquals(2, jdbc.queryForObject("SELECT publish_status FROM biz_outbox_event", Integer.class));
    }
}
