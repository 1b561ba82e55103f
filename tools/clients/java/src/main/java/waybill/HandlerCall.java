package waybill;

import java.lang.System.Logger;
import java.lang.System.Logger.Level;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/** The events of one message {@code call}. One thread runs them, and any other may trim or cancel them. */
final class HandlerCall {
    private static final int LONGEST_REASON = 1000;

    private final Object number;
    private final List<?> events;
    private final long sliceNanos;
    private final byte[] bytes;
    private final Consumer<Map<String, Object>> relay;
    private int offset;

    // The call's monitor guards these, so that no event begins after `progress`, and no interrupt hits a later call.
    private Thread runner;
    private int handled;
    private boolean isTrimmed;
    private boolean isCancelled;
    private boolean isDone;

    HandlerCall(Map<?, ?> message, byte[] bytes, Consumer<Map<String, Object>> relay) {
        this.number = message.get("call");
        this.events = (List<?>) message.get("events");
        this.sliceNanos = (long) (((Number) message.get("slice_ms")).doubleValue() * 1e6);
        this.bytes = bytes;
        this.relay = relay;
    }

    void run(EventHandler handler, Logger logger) {
        long start = System.nanoTime();
        Map<String, Object> done = new HashMap<>(Map.of("kind", "done", "call", number));
        HandlerEvent event = null;
        try {
            for (int at = 0; mayBegin(at) && (at == 0 || System.nanoTime() - start < sliceNanos); at++) {
                event = eventOf((List<?>) events.get(at));
                handler.handle(event);
            }
        } catch (Throwable failure) {
            boolean isRejected = failure instanceof RejectedEventException;
            done.putAll(meaningOf(failure));
            // This reason stays if the exception's own getMessage() throws.
            done.put("reason", failure.getClass().getName());
            done.put("reason", reasonOf(failure));
            if (failure instanceof RetryLaterException) {
                logger.log(Level.DEBUG, "a handler asked to wait with " + event, failure);
            } else {
                logger.log(Level.WARNING, "a handler " + (isRejected ? "rejected " : "failed on ") + event, failure);
            }
        } finally {
            finish(done);
        }
    }

    synchronized void trim() {
        if (isDone) return;
        isTrimmed = true;
        relay.accept(Map.of("kind", "progress", "call", number, "handled", handled));
    }

    synchronized void cancel() {
        if (isDone) return;
        isCancelled = true;
        trim();
        if (runner != null) runner.interrupt();
    }

    private synchronized boolean mayBegin(int next) {
        handled = next;
        runner = Thread.currentThread();
        // A handler that has left its thread interrupted must not fail the next event.
        Thread.interrupted();
        return next < events.size() && !isCancelled && (next == 0 || !isTrimmed);
    }

    private synchronized void finish(Map<String, Object> done) {
        isDone = true;
        done.put("handled", handled);
        relay.accept(done);
    }

    private HandlerEvent eventOf(List<?> items) {
        byte[] attributes = take(items.get(9));
        ReceivedEvent event = new ReceivedEvent((String) items.get(0), (String) items.get(1), (String) items.get(2),
                (String) items.get(3), (String) items.get(4), (String) items.get(5), (String) items.get(6),
                take(items.get(10)), null);
        return new HandlerEvent(event, ((Number) items.get(7)).intValue(), (String) items.get(8), attributes);
    }

    private byte[] take(Object count) {
        int from = offset;
        offset += ((Number) count).intValue();
        return Arrays.copyOfRange(bytes, from, offset);
    }

    // TimeUnit saturates where Duration.toMillis() would throw.
    private static Map<String, Object> meaningOf(Throwable failure) {
        if (failure instanceof RetryLaterException later) {
            return Map.of("failure", "later", "after_ms", TimeUnit.MILLISECONDS.convert(later.after()));
        }
        if (failure instanceof DependencyDownException down) {
            return Map.of("failure", "down", "after_ms", TimeUnit.MILLISECONDS.convert(down.after()));
        }
        return Map.of("failure", failure instanceof RejectedEventException ? "reject" : "retry");
    }

    private static String reasonOf(Throwable failure) {
        int[] characters = failure.toString().codePoints().limit(LONGEST_REASON)
                .map(one -> Character.getType(one) == Character.SURROGATE ? '?' : one).toArray();
        return new String(characters, 0, characters.length);
    }
}
