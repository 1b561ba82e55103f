package waybill;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executor;
import java.util.concurrent.TimeUnit;
import waybill.internal.MessageInput;

/** One run of {@code waybill relay --handlers}, by docs/contributing/handlers.md. It is thread-safe. */
final class RelayProcess {
    private static final int QUOTED_ERRORS = 10;

    /** Completes with the value of {@link System#nanoTime} at which the relay was ready. */
    final CompletableFuture<Long> ready = new CompletableFuture<>();
    /** Completes when the relay has exited, or can't be understood any more. */
    final CompletableFuture<Void> ended = new CompletableFuture<>();

    private final Process process;
    private final EventHandler handler;
    private final Logger logger;
    private final Executor threads;
    private final Map<Object, HandlerCall> calls = new ConcurrentHashMap<>();
    private final List<String> errors = new CopyOnWriteArrayList<>();
    private final CountDownLatch logEnd = new CountDownLatch(1);
    private CompletableFuture<Map<?, ?>> question;
    private volatile Map<?, ?> lastStatus = Map.of();

    RelayProcess(Process process, EventHandler handler, Logger logger, Executor threads) {
        this.process = process;
        this.handler = handler;
        this.logger = logger;
        this.threads = threads;
    }

    void start(String startMessage) {
        threads.execute(this::readLog);
        threads.execute(this::readMessages);
        write(startMessage);
        process.onExit().thenRun(() -> ended.complete(null));
    }

    /** Callers share an unanswered question, so that questions to a relay that hangs do not pile up. */
    synchronized CompletableFuture<Map<?, ?>> askStatus() {
        if (question == null) {
            question = new CompletableFuture<>();
            post("status");
        }
        return question;
    }

    Map<?, ?> lastStatus() {
        return lastStatus;
    }

    /** Asks the relay to stop, and returns whether it has exited in that time. */
    boolean stop(Duration allowed) throws InterruptedException {
        post("stop");
        return process.waitFor(TimeUnit.MILLISECONDS.convert(allowed), TimeUnit.MILLISECONDS);
    }

    /** Kills the relay if it is still there, and interrupts its calls. Returns its exit status and last errors. */
    String finish() throws InterruptedException {
        // Process.destroyForcibly() would also close the pipe that holds the relay's last words.
        process.toHandle().destroyForcibly();
        ended.complete(null);
        calls.values().forEach(HandlerCall::cancel);
        answer(null);
        int status = process.waitFor();
        logEnd.await(2, TimeUnit.SECONDS);
        return "waybill relay ended with status " + status + (errors.isEmpty() ? "" : ": " + String.join("; ", errors));
    }

    /** Sends from another thread, because the pipe to a relay that hangs may be full. */
    private void post(String kind) {
        if (!ended.isDone()) threads.execute(() -> send(Map.of("kind", kind)));
    }

    private void send(Map<String, Object> message) {
        write(JsonWriter.write(message));
    }

    private void write(String line) {
        OutputStream pipe = process.getOutputStream();
        try {
            // The stream is synchronised, so lines that are each written at once do not mix.
            pipe.write((line + "\n").getBytes(StandardCharsets.UTF_8));
            pipe.flush();
        } catch (IOException closed) {
            logger.log(Level.DEBUG, "waybill relay reads no more messages");
        }
    }

    private void readMessages() {
        try (InputStream pipe = process.getInputStream()) {
            MessageInput input = new MessageInput(pipe);
            while (true) obey((Map<?, ?>) JsonParser.values(input.line()), input);
        } catch (IOException end) {
            // The exit usually follows at once, and a kill would hide its status.
            process.onExit().completeOnTimeout(process, 2, TimeUnit.SECONDS).join();
        } catch (RuntimeException | Error fault) {
            log(Level.ERROR, "cannot follow a message of waybill relay: " + fault);
        } finally {
            ended.complete(null);
        }
    }

    private void obey(Map<?, ?> message, MessageInput input) throws IOException {
        Object kind = message.get("kind");
        Object number = message.get("call");
        if ("call".equals(kind)) {
            byte[] bytes = input.bytes(Math.toIntExact((Long) message.get("bytes")));
            begin(number, new HandlerCall(message, bytes, this::send));
        } else if ("trim".equals(kind)) {
            Optional.ofNullable(calls.get(number)).ifPresent(HandlerCall::trim);
        } else if ("cancel".equals(kind)) {
            Optional.ofNullable(calls.get(number)).ifPresent(HandlerCall::cancel);
        } else if ("status".equals(kind)) {
            lastStatus = message;
            answer(message);
        } else if ("ready".equals(kind)) {
            ready.complete(System.nanoTime());
        }
    }

    private void begin(Object number, HandlerCall call) {
        calls.put(number, call);
        // The pipe may still hold calls of a relay that is gone.
        if (ended.isDone()) return;
        threads.execute(() -> {
            try {
                call.run(handler, logger);
            } finally {
                calls.remove(number, call);
            }
        });
    }

    /** Null says that the relay has ended, and stays the answer. */
    private synchronized void answer(Map<?, ?> status) {
        if (question != null) question.complete(status);
        question = ended.isDone() ? CompletableFuture.completedFuture(null) : null;
    }

    private void readLog() {
        try (BufferedReader lines = process.errorReader(StandardCharsets.UTF_8)) {
            for (String line = lines.readLine(); line != null; line = lines.readLine()) {
                Map<?, ?> entry = entryOf(line);
                log(switch (String.valueOf(entry.get("level"))) {
                    case "debug" -> Level.DEBUG;
                    case "info" -> Level.INFO;
                    case "warning" -> Level.WARNING;
                    default -> Level.ERROR;
                }, Objects.toString(entry.get("message"), line));
            }
        } catch (IOException closed) {
            logger.log(Level.DEBUG, "the log of waybill relay was closed");
        } finally {
            logEnd.countDown();
        }
    }

    private static Map<?, ?> entryOf(String line) {
        try {
            return JsonParser.values(line) instanceof Map<?, ?> entry ? entry : Map.of();
        } catch (JsonFault plainText) {
            return Map.of();
        }
    }

    private void log(Level level, String text) {
        if (level == Level.ERROR) errors.add(text);
        if (errors.size() > QUOTED_ERRORS) errors.remove(0);
        logger.log(level, text);
    }
}
