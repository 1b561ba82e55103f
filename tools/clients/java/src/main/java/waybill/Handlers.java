package waybill;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Supplier;
import javax.sql.DataSource;
import waybill.internal.Program;

/**
 * The running handlers of one table. The real relay runs as a child process, and is restarted if it dies. An instance
 * is thread-safe, and its threads do not keep the JVM alive.
 */
public final class Handlers implements AutoCloseable {
    private static final long FIRST_PAUSE_MS = 100;
    private static final long LONGEST_PAUSE_MS = 10_000;
    private static final AtomicInteger THREAD_NUMBERS = new AtomicInteger();
    private static final ThreadLocal<Boolean> IS_OWN_THREAD = new ThreadLocal<>();

    private final Setup setup;
    private final ClassLoader loader = Thread.currentThread().getContextClassLoader();
    /** The relay bounds the number of calls, and so that of the threads. */
    private final ExecutorService threads = Executors.newCachedThreadPool(this::newThread);
    private final CompletableFuture<Void> started = new CompletableFuture<>();
    private final CompletableFuture<Void> stopAsked = new CompletableFuture<>();
    private final CountDownLatch stopped = new CountDownLatch(1);
    private volatile Present present = new Present(null, "", 0);
    private long pauseMs = FIRST_PAUSE_MS;

    /** What the builder has collected. The suppliers are asked anew for each relay. */
    record Setup(Supplier<ProcessBuilder> command, Supplier<String> startMessage, EventHandler handler, Logger logger,
            Duration stopTimeout) {
    }

    /** The relay that is ready, or else null and what became of the last one. */
    private record Present(RelayProcess relay, String trouble, long restarts) {
    }

    private record Launch(ProcessBuilder command, String startMessage) {
    }

    private Handlers(Setup setup) {
        this.setup = setup;
    }

    /** Begins to set up handlers on the DataSource's database. Its login is read anew at each start of the relay. */
    public static HandlersBuilder on(DataSource dataSource) {
        return new HandlersBuilder(Objects.requireNonNull(dataSource, "dataSource"));
    }

    /** Begins to set up handlers on a store URL, a server's JDBC URL, or the path of an SQLite file. */
    public static HandlersBuilder on(String store) {
        return new HandlersBuilder(null).store(store);
    }

    static Handlers start(Setup setup) {
        Handlers handlers = new Handlers(setup);
        handlers.newThread(handlers::supervise).start();
        try {
            handlers.started.get();
            return handlers;
        } catch (ExecutionException failure) {
            throw new IllegalStateException(failure.getCause().getMessage(), failure.getCause().getCause());
        } catch (InterruptedException interruption) {
            handlers.close();
            Thread.currentThread().interrupt();
            throw new IllegalStateException("the start of the handlers was interrupted", interruption);
        }
    }

    /** Asks the relay, and waits five seconds at most. */
    public HandlerStatus status() {
        return status(Duration.ofSeconds(5));
    }

    /** Asks the relay. The state is UNKNOWN if it does not answer in that time, and CRITICAL while none runs. */
    public HandlerStatus status(Duration wait) {
        Present now = present;
        HandlerStatus last = HandlerStatus.of(now.relay == null ? Map.of() : now.relay.lastStatus(), now.restarts);
        if (now.relay == null) return last.unanswered(HandlerStatus.State.CRITICAL, now.trouble);
        try {
            Map<?, ?> answer = now.relay.askStatus().get(TimeUnit.NANOSECONDS.convert(wait), TimeUnit.NANOSECONDS);
            return answer != null ? HandlerStatus.of(answer, now.restarts)
                    : last.unanswered(HandlerStatus.State.CRITICAL, "waybill relay has ended");
        } catch (InterruptedException | ExecutionException | TimeoutException silence) {
            if (silence instanceof InterruptedException) Thread.currentThread().interrupt();
            return last.unanswered(HandlerStatus.State.UNKNOWN, "waybill relay has not answered in time");
        }
    }

    /** Begins the stop, and returns at once. The handlers that are running may finish. */
    public void requestStop() {
        stopAsked.complete(null);
    }

    /** Waits until the handlers have stopped. A program that has nothing else to do ends its main method with this. */
    public void awaitStop() throws InterruptedException {
        stopped.await();
    }

    /** Stops the handlers, and waits for that. Called by a handler it does not wait, since the stop waits for it. */
    @Override
    public void close() {
        requestStop();
        try {
            if (IS_OWN_THREAD.get() == null) awaitStop();
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
        }
    }

    private void supervise() {
        try {
            while (!stopAsked.isDone()) {
                try {
                    runRelay();
                } catch (ExecutionException failure) {
                    recover(failure.getCause());
                } catch (RuntimeException | Error failure) {
                    recover(failure);
                }
            }
            // A handler that was interrupted gets a moment to roll back before the service closes its pool.
            threads.shutdownNow();
            threads.awaitTermination(1, TimeUnit.SECONDS);
        } catch (InterruptedException interruption) {
            started.completeExceptionally(interruption);
        } finally {
            threads.shutdown();
            present = new Present(null, "the handlers have stopped", present.restarts);
            stopped.countDown();
        }
    }

    /** Returns after a stop, and throws if the relay can't start or ends unasked. */
    private void runRelay() throws InterruptedException, ExecutionException {
        // A stop must not wait for a pool that has no connection to give.
        CompletableFuture<Launch> launch = CompletableFuture.supplyAsync(
                () -> new Launch(setup.command.get(), setup.startMessage.get()), threads);
        CompletableFuture.anyOf(launch, stopAsked).get();
        if (stopAsked.isDone()) return;
        RelayProcess relay =
                new RelayProcess(Program.start(launch.get().command), setup.handler, setup.logger, threads);
        String end;
        try {
            relay.start(launch.get().startMessage);
            CompletableFuture.anyOf(relay.ready, relay.ended, stopAsked).get();
            if (relay.ready.isDone()) serve(relay);
        } finally {
            end = relay.finish();
        }
        if (stopAsked.isDone()) return;
        present = new Present(null, end, present.restarts + 1);
        throw new IllegalStateException(end);
    }

    private void serve(RelayProcess relay) throws InterruptedException, ExecutionException {
        present = new Present(relay, "", present.restarts);
        started.complete(null);
        CompletableFuture.anyOf(relay.ended, stopAsked).get();
        if (System.nanoTime() - relay.ready.get() >= TimeUnit.SECONDS.toNanos(1)) pauseMs = FIRST_PAUSE_MS;
        if (!relay.ended.isDone() && !relay.stop(setup.stopTimeout)) {
            setup.logger.log(Level.WARNING,
                    "waybill relay has not stopped within " + setup.stopTimeout.toMillis() + " ms, and is killed");
        }
    }

    /** The first relay's failure is that of the start. After a later one's, this waits until the next may start. */
    private void recover(Throwable failure) {
        String trouble = failure instanceof IllegalStateException ? failure.getMessage() : failure.toString();
        Throwable cause = failure instanceof IllegalStateException ? failure.getCause() : failure;
        if (started.completeExceptionally(new IllegalStateException(trouble, cause))) requestStop();
        if (stopAsked.isDone()) return;
        present = new Present(null, trouble, present.restarts);
        setup.logger.log(Level.ERROR, trouble + "; restarting the relay in " + pauseMs + " ms");
        CompletableFuture.anyOf(stopAsked,
                new CompletableFuture<>().completeOnTimeout(null, pauseMs, TimeUnit.MILLISECONDS)).join();
        pauseMs = Math.min(2 * pauseMs, LONGEST_PAUSE_MS);
    }

    /** The thread takes nothing from the one that happens to create it, which may be serving a user's request. */
    private Thread newThread(Runnable work) {
        Thread thread = new Thread(null, () -> {
            IS_OWN_THREAD.set(true);
            work.run();
        }, "waybill-" + THREAD_NUMBERS.incrementAndGet(), 0, false);
        thread.setContextClassLoader(loader);
        thread.setDaemon(true);
        return thread;
    }
}
