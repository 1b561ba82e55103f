package waybill;

import java.time.Duration;
import java.util.List;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicReference;
import waybill.internal.Program;

/** One run of a relay that ends when nothing is due, for a test. One thread runs it, once. */
final class Drain {
    private final Handlers.Setup setup;
    private final Queue<HandlerEvent> handled = new ConcurrentLinkedQueue<>();
    private final AtomicReference<Throwable> firstFailure = new AtomicReference<>();

    Drain(Handlers.Setup setup) {
        this.setup = setup;
    }

    List<HandlerEvent> run(Duration limit) {
        String startMessage = setup.startMessage().get();
        Process process = Program.start(setup.command().get());
        ExecutorService threads = Executors.newCachedThreadPool(Drain::newThread);
        String end;
        try {
            end = await(new RelayProcess(process, this::handle, setup.logger(), threads), startMessage, limit);
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
            throw new IllegalStateException("the drain was interrupted", interruption);
        } finally {
            threads.shutdown();
        }
        Throwable failure = firstFailure.get();
        if (failure instanceof RuntimeException unchecked) throw unchecked;
        if (failure instanceof Error error) throw error;
        if (failure != null) throw new IllegalStateException("a handler has failed: " + failure, failure);
        if (process.exitValue() != 0) throw new IllegalStateException(end);
        return List.copyOf(handled);
    }

    /** Returns how the relay has ended. */
    private String await(RelayProcess relay, String startMessage, Duration limit) throws InterruptedException {
        String end;
        try {
            relay.start(startMessage);
            relay.ended.get(TimeUnit.NANOSECONDS.convert(limit), TimeUnit.NANOSECONDS);
        } catch (ExecutionException | TimeoutException late) {
            relay.stop(setup.stopTimeout());
            throw new IllegalStateException("the drain did not end in time; commit the test's transaction first,"
                    + " since an open one can block the relay", firstFailure.get());
        } finally {
            end = relay.finish();
        }
        return end;
    }

    private void handle(HandlerEvent event) throws Exception {
        try {
            setup.handler().handle(event);
            handled.add(event);
        } catch (Throwable failure) {
            if (!(failure instanceof RetryLaterException)) firstFailure.compareAndSet(null, failure);
            throw failure;
        }
    }

    /** As in a running service, a handler inherits none of the caller's thread-local values. */
    private static Thread newThread(Runnable work) {
        Thread thread = new Thread(null, work, "waybill-drain", 0, false);
        thread.setContextClassLoader(Thread.currentThread().getContextClassLoader());
        thread.setDaemon(true);
        return thread;
    }
}
