package waybill.spring;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import waybill.EventHandler;
import waybill.HandlerEvent;
import waybill.HandlerStatus;
import waybill.Handlers;
import waybill.HandlersBuilder;
import waybill.internal.InboxRules;

/** The bean that runs all {@link WaybillHandler} methods, with one relay for each table. It is thread-safe. */
public final class WaybillHandlers implements SmartLifecycle {
    static final String OUTBOX = "biz_outbox_event";
    /** The web server starts later, so its first request finds the tables. */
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

    /** Is {@link #drain(Duration)} with a time limit of 30 seconds. */
    public List<HandlerEvent> drain() {
        return drain(Duration.ofSeconds(30));
    }

    /** Does {@link HandlersBuilder#drain(Duration)} for all tables. The handlers must not be running. */
    public List<HandlerEvent> drain(Duration limit) {
        if (isRunning) {
            throw new IllegalStateException("the handlers are running already; a test that drains needs the property"
                    + " waybill.handlers.auto-startup=false");
        }
        if (ClassUtils.isPresent("org.springframework.transaction.TransactionStatus", getClass().getClassLoader())
                && TransactionSynchronizationManager.isActualTransactionActive()) {
            throw new IllegalStateException("the relay sees only committed events; leave @Transactional off the test,"
                    + " or call TestTransaction.flagForCommit() and end() first");
        }
        List<HandlersBuilder> tables = List.copyOf(builders().values());
        List<HandlerEvent> handled = new ArrayList<>();
        long begun = System.nanoTime();
        // A handler may write events for another table, so the turns end only when all tables are done at once.
        for (int turn = 0, done = 0; done < tables.size(); turn++) {
            Duration left = turn == 0 ? limit : limit.minusNanos(System.nanoTime() - begun);
            if (turn > 0 && left.toMillis() <= 0) throw new IllegalStateException("the drain did not end in time");
            done = handled.addAll(tables.get(turn % tables.size()).drain(left)) ? 1 : done + 1;
        }
        return handled;
    }

    @Override
    public boolean isAutoStartup() {
        return properties.autoStartup();
    }

    /** A test writes its events before it drains, so it needs the tables although nothing starts. */
    void prepareTables() {
        if (properties.enabled() && !properties.autoStartup()) {
            builders().values().forEach(HandlersBuilder::prepareTables);
        }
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
        for (HandlerMethod method : HandlerMethod.findAll(beans)) {
            EventHandler handler = method.handler();
            HandlersBuilder builder = builders.computeIfAbsent(method.table(),
                    table -> properties.builder(beans.getBeanProvider(DataSource.class))
                            .table(OUTBOX.equals(table) ? null : table).logger(SpringLogger.INSTANCE));
            for (String type : method.types()) {
                builder.handle(type, method.inbox().isEmpty() ? handler
                        : new InboxRules.Named(method.inbox(), handler));
            }
        }
        return builders;
    }

    private void startTable(String table, HandlersBuilder builder) {
        Handlers handlers = builder.start();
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
