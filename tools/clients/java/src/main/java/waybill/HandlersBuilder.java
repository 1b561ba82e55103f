package waybill;

import java.lang.System.Logger;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.stream.Stream;
import javax.sql.DataSource;
import waybill.internal.InboxRules;
import waybill.internal.Program;
import waybill.internal.StoreLogin;
import waybill.internal.TracedHandler;

/** Collects the handlers and settings of one table. Get it from {@code Handlers.on}, and use it on one thread. */
public final class HandlersBuilder {
    private final DataSource dataSource;
    private final Map<String, EventHandler> byType = new LinkedHashMap<>();
    private final InboxRules inboxes = new InboxRules();
    /** The members of the message {@code start} that the user has set. */
    private final Map<String, Object> settings = new HashMap<>();
    private List<String> arguments = List.of();
    private String program;
    private Path unpackFolder;
    private Logger logger;
    private Duration stopTimeout = Duration.ofSeconds(30);

    HandlersBuilder(DataSource dataSource) {
        this.dataSource = dataSource;
    }

    /** Adds a handler after those that the type has. The type {@code *} stands for all that have no handler. */
    public HandlersBuilder handle(String type, EventHandler handler) {
        if (type.isEmpty()) throw new IllegalArgumentException("a handler's event type is empty");
        if (handler instanceof InboxRules.Named named) inboxes.claim(named.inbox(), type);
        byType.merge(type, handler, (first, second) -> event -> {
            try {
                first.handle(event);
            } catch (RejectedEventException rejection) {
                // No retry follows a rejection, so the other handlers would never get the event.
                try {
                    second.handle(event);
                } catch (RejectedEventException another) {
                    if (another != rejection) rejection.addSuppressed(another);
                }
                throw rejection;
            }
            second.handle(event);
        });
        return this;
    }

    /** Adds a handler whose work commits together with the event's record under that inbox name, and so only once. */
    public HandlersBuilder handleOnce(String type, String inbox, EventHandler.InTransaction handler) {
        if (dataSource == null) throw new IllegalStateException("an inbox needs Handlers.on(dataSource)");
        Objects.requireNonNull(handler, "handler");
        return handle(type, new InboxRules.Named(inbox, event -> Inbox.handleOnce(dataSource, inbox, event, handler)));
    }

    /** Names the database. The DataSource is then asked for neither its URL nor its login. */
    public HandlersBuilder store(String url) {
        settings.put("store", Program.storeUrl(url));
        return this;
    }

    /** Sets the relay's user, in place of the DataSource's or for a URL that has none. */
    public HandlersBuilder user(String name) {
        settings.put("user", name);
        return this;
    }

    /** Sets the relay's password, in place of the DataSource's or for a URL that has none. */
    public HandlersBuilder password(String value) {
        settings.put("password", value);
        return this;
    }

    /** Adds options to the store's URL, such as {@code time_zone}. */
    public HandlersBuilder storeOptions(Map<String, String> options) {
        settings.put("store_options", Map.copyOf(options));
        return this;
    }

    /** Serves another table than the outbox, such as {@code biz_message_event}. */
    public HandlersBuilder table(String name) {
        settings.put("table", name);
        return this;
    }

    /** Takes only the events that fit a route's pattern. */
    public HandlersBuilder match(String pattern) {
        settings.put("match", pattern);
        return this;
    }

    /** Lets the start create Waybill's tables. By default it fails without them. */
    public HandlersBuilder createTables(boolean isWanted) {
        settings.put("create_tables", isWanted);
        return this;
    }

    /** Sets how many handlers may run at once. The default is 4. */
    public HandlersBuilder concurrency(int most) {
        if (most < 1) throw new IllegalArgumentException("the concurrency must be positive");
        settings.put("concurrency", most);
        return this;
    }

    /** Sets the time after which a handler is interrupted. The default is 30 seconds. */
    public HandlersBuilder timeout(Duration value) {
        if (value.toMillis() < 1) throw new IllegalArgumentException("the timeout must be positive");
        settings.put("timeout_ms", value.toMillis());
        return this;
    }

    /** Sets the time after which a stop kills the relay. The default is 30 seconds. */
    public HandlersBuilder stopTimeout(Duration value) {
        if (value.isNegative()) throw new IllegalArgumentException("the stop timeout must not be negative");
        stopTimeout = value;
        return this;
    }

    /** Gives {@code waybill relay} further arguments. */
    public HandlersBuilder arguments(List<String> words) {
        arguments = List.copyOf(words);
        return this;
    }

    /** Runs this program. The default is that of the jar waybill-bin, or else {@code waybill} on the PATH. */
    public HandlersBuilder program(Path file) {
        program = file.toString();
        return this;
    }

    /** Unpacks the jar waybill-bin below this folder. The default is {@code java.io.tmpdir}. */
    public HandlersBuilder unpackFolder(Path folder) {
        unpackFolder = folder;
        return this;
    }

    /** Sets where the relay's log and the handlers' failures go. The default is the logger {@code waybill}. */
    public HandlersBuilder logger(Logger value) {
        logger = value;
        return this;
    }

    /**
     * Starts the relay, and returns when it is ready. Later changes to this builder do not reach it.
     *
     * @throws IllegalStateException if there is no handler or no program, or the relay can't use the database
     */
    public Handlers start() {
        if (byType.isEmpty()) throw new IllegalStateException("there is no handler to start");
        return Handlers.start(setup(byType, false));
    }

    /** Is {@link #drain(Duration)} with a time limit of 30 seconds. */
    public List<HandlerEvent> drain() {
        return drain(Duration.ofSeconds(30));
    }

    /**
     * Handles the events that are committed and due, one at a time, and returns them. A test calls it in place of
     * {@link #start}. It throws the first exception of a handler other than a {@link RetryLaterException}.
     *
     * @throws IllegalStateException around a checked exception, or if the relay fails or does not end in time
     */
    public List<HandlerEvent> drain(Duration limit) {
        if (byType.isEmpty()) throw new IllegalStateException("there is no handler to start");
        if (limit.isNegative() || limit.isZero()) throw new IllegalArgumentException("the limit must be positive");
        return new Drain(setup(byType, true)).run(limit);
    }

    /** Does now what {@link #createTables} has asked of the start, and handles no event. */
    public HandlersBuilder prepareTables() {
        if (Boolean.TRUE.equals(settings.get("create_tables"))) {
            new Drain(setup(Map.of(), true)).run(Duration.ofMinutes(5));
        }
        return this;
    }

    private Handlers.Setup setup(Map<String, EventHandler> chosen, boolean drains) {
        Map<String, EventHandler> handlers = new HashMap<>(chosen);
        EventHandler others = handlers.get("*");
        EventHandler all = event -> handlers.getOrDefault(event.eventType(), others).handle(event);
        Map<String, Object> given = new HashMap<>(settings);
        given.putAll(Map.of("kind", "start", "protocol", 1, "types", List.copyOf(chosen.keySet())));
        given.put("inboxes", inboxes.names());
        if (drains) given.putAll(Map.of("drain", true, "concurrency", 1));
        List<String> words = drains ? Stream.concat(arguments.stream(), Stream.of("--drain")).toList() : arguments;
        return new Handlers.Setup(command(program, unpackFolder, words), () -> startMessage(given),
                TraceContext.hasOpenTelemetry() ? new TracedHandler(all) : all,
                logger == null ? System.getLogger("waybill") : logger, stopTimeout);
    }

    private static Supplier<ProcessBuilder> command(String chosen, Path folder, List<String> more) {
        Stream<String> own = Stream.of("relay", "--handlers", "--log-format", "json");
        String[] words = Stream.concat(own, more.stream()).toArray(String[]::new);
        return () -> Program.command(chosen, folder, words);
    }

    private String startMessage(Map<String, Object> given) {
        Map<String, Object> message = new HashMap<>(given);
        if (!given.containsKey("store")) {
            StoreLogin login = StoreLogin.of(dataSource);
            message.put("store", login.url());
            message.putIfAbsent("user", login.user());
            message.putIfAbsent("password", login.password());
        }
        return JsonWriter.write(message);
    }
}
