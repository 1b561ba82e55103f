package waybill.spring;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.util.ClassUtils;
import waybill.EventHandler;
import waybill.HandlerStatus;
import waybill.Handlers;
import waybill.HandlersBuilder;
import waybill.internal.InboxRules;

/** The bean that runs all {@link WaybillHandler} methods, with one relay for each table. It is thread-safe. */
public final class WaybillHandlers implements SmartLifecycle {
    static final String OUTBOX = "biz_outbox_event";
    /** The web server starts later, so its first request finds the tables. It also stops earlier. */
    private static final int PHASE = DEFAULT_PHASE - 4096;

    private final ConfigurableListableBeanFactory beans;
    private final HandlerProperties properties;
    private final Map<String, Handlers> byTable = new ConcurrentHashMap<>();
    private volatile boolean isRunning;

    WaybillHandlers(ConfigurableListableBeanFactory beans, HandlerProperties properties) {
        this.beans = beans;
        this.properties = properties;
    }

    /** Returns {@link Handlers#status()} by the table's name. The map is empty if no handler was ever started. */
    public Map<String, HandlerStatus> status() {
        Map<String, HandlerStatus> all = new TreeMap<>();
        byTable.forEach((table, handlers) -> all.put(table, handlers.status()));
        return all;
    }

    @Override
    public synchronized void start() {
        if (isRunning || !properties.enabled()) return;
        try {
            builders().forEach(this::startTable);
        } catch (RuntimeException | Error failure) {
            stop();
            throw failure;
        }
        isRunning = !byTable.isEmpty();
    }

    @Override
    public void stop() {
        List<Handlers> all;
        // The wait is outside the monitor, because a handler that it waits for may call this method too.
        synchronized (this) {
            all = List.copyOf(byTable.values());
            all.forEach(Handlers::requestStop);
            isRunning = false;
        }
        all.forEach(Handlers::close);
    }

    @Override
    public boolean isRunning() {
        return isRunning;
    }

    @Override
    public int getPhase() {
        return PHASE;
    }

    /** Checks all methods before any relay starts. */
    private Map<String, HandlersBuilder> builders() {
        Map<String, HandlersBuilder> builders = new TreeMap<>();
        InboxRules inboxes = new InboxRules();
        for (HandlerMethod method : HandlerMethod.findAll(beans)) {
            EventHandler handler = method.handler();
            HandlersBuilder builder = builders.computeIfAbsent(method.table(),
                    table -> properties.builder(beans.getBeanProvider(DataSource.class)));
            for (String type : method.types()) {
                if (!method.inbox().isEmpty()) inboxes.claim(method.inbox(), method.table(), type);
                builder.handle(type, handler);
            }
        }
        return builders;
    }

    private void startTable(String table, HandlersBuilder builder) {
        Handlers handlers = builder.table(OUTBOX.equals(table) ? null : table).logger(SpringLogger.INSTANCE).start();
        if (byTable.put(table, handlers) == null
                && ClassUtils.isPresent("io.micrometer.core.instrument.MeterRegistry", getClass().getClassLoader())) {
            HandlerMeters.register(beans, table, () -> byTable.get(table));
        }
        // Like Spring's own listeners, handlers keep a service without a web server alive until its context closes.
        Thread keeper = new Thread(() -> {
            try {
                handlers.awaitStop();
            } catch (InterruptedException interruption) {
                Thread.currentThread().interrupt();
            }
        }, "waybill-keep-alive");
        keeper.setDaemon(false);
        keeper.start();
    }
}
