package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import waybill.HandlerStatus;
import waybill.Handlers;
import waybill.HandlersBuilder;

/** Handlers without Spring. handlers_test.py has what all languages share. */
@Timeout(300)
class HandlersTest {
    private static HandlersBuilder on(Database database) {
        return Handlers.on(new DriverManagerDataSource(database.jdbcUrl())).program(Database.program());
    }

    @ParameterizedTest
    @MethodSource("waybill.test.Database#all")
    void workCommitsOnceThroughASpoiledTransactionAndAnotherHandlersFailure(Database database) throws Exception {
        database.sql("CREATE TABLE handled (attempt INTEGER)");
        database.append(Database.event("E1"));
        Handlers handlers = on(database).handleOnce("ORDER_PAID", "billing", (event, connection) -> {
            Database.sql(connection, "INSERT INTO handled VALUES (" + event.attempt() + ")");
            if (event.attempt() > 1) return;
            assertThrows(SQLException.class, () -> Database.sql(connection, "SELECT nothing FROM nowhere"));
            // This is what a deadlock does on MySQL.
            if (!database.isPostgres()) connection.rollback();
        }).handle("ORDER_PAID", event -> {
            if (event.attempt() == 2) throw new StackOverflowError("half a character: \uD83D");
        }).arguments(List.of("--retry", "50ms;attempts=5")).start();
        try (handlers) {
            database.await("2", "SELECT publish_status FROM biz_outbox_event");
        }
        assertEquals("2", database.sql("SELECT sum(attempt) FROM handled"));
    }

    @Test
    void aHandlerCanStopTheHandlersAndStillSucceed() throws Exception {
        try (Database database = Database.sqlite()) {
            CompletableFuture<Handlers> handlers = new CompletableFuture<>();
            database.append(Database.event("E1"));
            handlers.complete(on(database).handle("*", event -> handlers.get().close()).start());
            handlers.get().awaitStop();
            handlers.get().close();
            assertEquals("2", database.sql("SELECT publish_status FROM biz_outbox_event"));
            assertEquals("the handlers have stopped", handlers.get().status().summary());
        }
    }

    @Test
    void theTraceAndItsStateGoOnInTheHandlerOnly() throws Exception {
        try (Database database = Database.sqlite()) {
            BlockingQueue<SpanContext> spans = new LinkedBlockingQueue<>();
            database.append(Database.event("E1").headers(Map.of("tracestate", "shop=7",
                    "traceparent", "00-" + "a".repeat(32) + "-" + "b".repeat(16) + "-01")), Database.event("E2"));
            Handlers handlers = on(database).concurrency(1)
                    .handle("*", event -> spans.add(Span.current().getSpanContext())).start();
            try (handlers) {
                assertEquals("7", spans.take().getTraceState().get("shop"));
                assertFalse(spans.take().isValid());
            }
        }
    }

    @Test
    void aRelayThatHangsHoldsUpNeitherAStatusNorAStop() throws Exception {
        try (Database database = Database.sqlite()) {
            ProcessHandle relay;
            try (Handlers handlers = on(database).stopTimeout(Duration.ZERO).handle("*", event -> { }).start()) {
                relay = ProcessHandle.current().children().findFirst().orElseThrow();
                new ProcessBuilder("sh", "-c", "kill -STOP " + relay.pid()).start().waitFor();
                while (handlers.status(Duration.ofMillis(100)).state() != HandlerStatus.State.UNKNOWN) Thread.sleep(10);
            }
            assertFalse(relay.isAlive());
        }
    }

    @Test
    void anInterruptEndsAStartAndItsRelay(@TempDir Path folder) throws Exception {
        Path silent = Files.writeString(folder.resolve("silent"), "#!/bin/sh\nexec sleep 300\n");
        assertTrue(silent.toFile().setExecutable(true));
        ExecutorService starter = Executors.newSingleThreadExecutor();
        Future<Handlers> start = starter.submit(Handlers.on("a.db").program(silent).handle("*", event -> { })::start);
        while (ProcessHandle.current().children().count() == 0) Thread.sleep(10);
        starter.shutdownNow();
        assertTrue(assertThrows(ExecutionException.class, start::get).getMessage().contains("interrupted"));
        assertEquals(0, ProcessHandle.current().children().count());
    }
}
