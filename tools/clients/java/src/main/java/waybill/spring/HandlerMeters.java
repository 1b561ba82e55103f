package waybill.spring;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;
import java.util.function.ToLongFunction;
import org.springframework.beans.factory.BeanFactory;
import waybill.HandlerStatus;
import waybill.Handlers;

/** One table's figures. The class is thread-safe, and is loaded only if the application has Micrometer. */
final class HandlerMeters {
    private static final Map<String, ToLongFunction<HandlerStatus>> OUTCOMES = Map.of(
            "delivered", HandlerStatus::delivered, "retried", HandlerStatus::retried,
            "rejected", HandlerStatus::rejected);
    private static final String RESTARTS = "restarts";

    private final Supplier<Handlers> source;
    private final Map<String, Long> totals = new HashMap<>();
    private Handlers asked;
    private HandlerStatus last;
    private long askedAt;

    private HandlerMeters(Supplier<Handlers> source) {
        this.source = source;
    }

    static void register(BeanFactory beans, String table, Supplier<Handlers> source) {
        beans.getBeanProvider(MeterRegistry.class).ifUnique(meters -> new HandlerMeters(source).bind(meters, table));
    }

    /** A counter holds this object only weakly, so the gauges' suppliers are what keeps it. */
    private void bind(MeterRegistry registry, String table) {
        Gauge.builder("waybill.handlers.backlog", () -> status().backlog())
                .description("Events that wait").tag("table", table).register(registry);
        Gauge.builder("waybill.handlers.dead", () -> status().dead())
                .description("Events that are retried no more").tag("table", table).register(registry);
        Gauge.builder("waybill.handlers.oldest", () -> seconds(status().oldest())).baseUnit("seconds")
                .description("Age of the oldest event that waits").tag("table", table).register(registry);
        FunctionCounter.builder("waybill.handlers.restarts", this, meters -> meters.total(RESTARTS))
                .description("Relays that ended unasked").tag("table", table).register(registry);
        for (String outcome : OUTCOMES.keySet()) {
            FunctionCounter.builder("waybill.handlers.events", this, meters -> meters.total(outcome))
                    .description("Attempts by their outcome").tags("table", table, "outcome", outcome)
                    .register(registry);
        }
    }

    private static double seconds(Duration age) {
        return age == null ? Double.NaN : age.toMillis() / 1000.0;
    }

    private synchronized long total(String name) {
        status();
        return totals.get(name);
    }

    /** The meters of one scrape share an answer. Each relay counts from zero, but a counter must never fall. */
    private synchronized HandlerStatus status() {
        if (last != null && System.nanoTime() - askedAt < TimeUnit.SECONDS.toNanos(1)) return last;
        Handlers handlers = source.get();
        HandlerStatus now = handlers.status();
        boolean isSameRelay = handlers == asked && now.restarts() == last.restarts();
        OUTCOMES.forEach((name, count) -> totals.merge(name,
                Math.max(0, count.applyAsLong(now) - (isSameRelay ? count.applyAsLong(last) : 0)), Long::sum));
        totals.merge(RESTARTS, now.restarts() - (handlers == asked ? last.restarts() : 0), Long::sum);
        asked = handlers;
        last = now;
        askedAt = System.nanoTime();
        return now;
    }
}
