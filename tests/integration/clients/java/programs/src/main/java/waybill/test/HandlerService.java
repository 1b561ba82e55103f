package waybill.test;

import ch.qos.logback.classic.LoggerContext;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.classic.spi.ThrowableProxyUtil;
import ch.qos.logback.core.AppenderBase;
import com.fasterxml.jackson.core.JsonProcessingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.zaxxer.hikari.HikariDataSource;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.Banner;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.annotation.Order;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import waybill.DependencyDownException;
import waybill.HandlerEvent;
import waybill.HandlerStatus;
import waybill.RefusedRequestException;
import waybill.RejectedEventException;
import waybill.RetryLaterException;
import waybill.spring.SpringTransactions;
import waybill.spring.WaybillHandler;
import waybill.spring.WaybillHandlers;
import waybill.spring.WaybillHandlersAutoConfiguration;

/**
 * The service of tests/integration/clients/handlers.md. It is killed often, so it loads only the configurations that it
 * needs.
 */
public final class HandlerService {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final String mode;
    private final JdbcTemplate jdbc;

    private HandlerService(String mode, DataSource pool) {
        this.mode = mode;
        this.jdbc = pool == null ? null : new JdbcTemplate(pool);
    }

    public static void main(String[] args) throws IOException {
        printLogs();
        WaybillHandlers handlers;
        try {
            JsonNode settings = JSON.readTree(args[0]);
            handlers = start(settings).getBean(WaybillHandlers.class);
            if (settings.has("drain_ms")) drain(handlers, Duration.ofMillis(settings.get("drain_ms").asLong()));
        } catch (RuntimeException failure) {
            print(Map.of("error", Objects.requireNonNullElse(failure.getCause(), failure).getMessage()));
            System.exit(1);
            return;
        }
        print(Map.of("ready", true));
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines()
                .forEach(line -> handlers.status().values().forEach(HandlerService::report));
    }

    private static void drain(WaybillHandlers handlers, Duration limit) {
        try {
            print(Map.of("drained", handlers.drain(limit).stream().map(HandlerEvent::eventNo).toList()));
        } catch (RuntimeException failure) {
            print(Map.of("error", failure.getMessage()));
            System.exit(1);
        }
        System.exit(0);
    }

    static final class Second {
        @WaybillHandler("${service.types}")
        void handle(HandlerEvent event) {
            print(Map.of("second", event.eventNo()));
        }
    }

    private static ConfigurableApplicationContext start(JsonNode settings) {
        DataSource pool = settings.hasNonNull("inbox") ? pool(settings.get("store").asText()) : null;
        Map<String, Object> properties = new HashMap<>();
        settings.forEachEntry((name, value) -> {
            String key = "waybill.handlers." + name.replace("_ms", "").replace('_', '-');
            if (value.isValueNode() && !value.isNull()) properties.put(key, value.asText());
            for (int at = 0; at < value.size(); at++) properties.put(key + "[" + at + "]", value.path(at).asText());
        });
        properties.put("service.types",
                settings.path("types").valueStream().map(JsonNode::asText).collect(Collectors.joining(",")));
        if (settings.has("drain_ms")) properties.put("waybill.handlers.auto-startup", false);
        if (pool != null) properties.remove("waybill.handlers.store");
        SpringApplication application = new SpringApplication(WaybillHandlersAutoConfiguration.class);
        application.setBannerMode(Banner.Mode.OFF);
        application.setLogStartupInfo(false);
        application.setListeners(List.of());
        application.setInitializers(List.of());
        application.setDefaultProperties(properties);
        application.addInitializers(context -> {
            ConfigurableListableBeanFactory beans = context.getBeanFactory();
            beans.registerSingleton("service", new HandlerService(settings.path("mode").asText(), pool));
            if (settings.has("second")) beans.registerSingleton("second", new Second());
            if (pool == null) return;
            beans.registerSingleton("pool", pool);
            beans.registerSingleton("manager", new DataSourceTransactionManager(pool));
            beans.registerSingleton("inbox", SpringTransactions.inbox(pool));
        });
        return application.run();
    }

    private static DataSource pool(String store) {
        String url = Drivers.jdbcUrl(Drivers.BY_SCHEME.get(store.split(":")[0]).get(0), store);
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(store.startsWith("sqlite:") ? url + "&busy_timeout=30000" : url);
        pool.setMinimumIdle(1);
        return pool;
    }

    @Order(1)
    @WaybillHandler(value = "${service.types}", table = "${waybill.handlers.table:}",
            inbox = "${waybill.handlers.inbox:}")
    void handle(HandlerEvent event) throws InterruptedException {
        if (jdbc != null) {
            jdbc.update("INSERT INTO handled (event_no, aggregate_id) VALUES (?, ?)",
                    event.eventNo(), event.aggregateId());
        }
        if ("nothing".equals(mode)) return;
        if ("report".equals(mode)) report(event);
        Map<?, ?> orders = ordersOf(event);
        if (orders.get("sleep_ms") instanceof Long time) Thread.sleep(time);
        if (orders.containsKey("crash")) Runtime.getRuntime().halt(3);
        if (orders.get("fail_until") instanceof Long last && event.attempt() < last) {
            throw new IllegalStateException("not yet");
        }
        if (orders.get("reject") instanceof String reason) throw new RejectedEventException(reason);
        if (!(orders.get("until") instanceof String path) || new File(path).exists()) return;
        if (orders.get("later") instanceof String wait) throw new RetryLaterException(waitOf(wait), "still packing");
        throw new DependencyDownException("no mail server", waitOf((String) orders.get("down")));
    }

    private static Duration waitOf(String seconds) {
        return Duration.ofSeconds((long) Double.parseDouble(seconds));
    }

    private static Map<?, ?> ordersOf(HandlerEvent event) {
        try {
            return event.json() instanceof Map<?, ?> members ? members : Map.of();
        } catch (RefusedRequestException notJson) {
            return Map.of();
        }
    }

    private static void report(HandlerEvent event) {
        SpanContext span = Span.current().getSpanContext();
        print(Map.of("event", JSON.createObjectNode().put("no", event.eventNo()).put("type", event.eventType())
                .put("source", event.source()).put("aggregate_type", event.aggregateType())
                .put("aggregate_id", event.aggregateId()).put("topic", event.topic())
                .put("content_type", event.contentType()).put("attempt", event.attempt()).put("body", event.body())
                .putPOJO("attributes", event.attributes()).put("trace", span.isValid() ? span.getTraceId() : null)));
    }

    private static void report(HandlerStatus status) {
        print(Map.of("status", JSON.createObjectNode().put("state", status.state().name().toLowerCase(Locale.ROOT))
                .put("summary", status.summary()).put("delivered", status.delivered()).put("backlog", status.backlog())
                .put("dead", status.dead()).put("restarts", status.restarts()).put("ready", status.ready())));
    }

    private static void printLogs() {
        AppenderBase<ILoggingEvent> printer = new AppenderBase<>() {
            @Override
            protected void append(ILoggingEvent line) {
                String text = line.getFormattedMessage() + "\n" + ThrowableProxyUtil.asString(line.getThrowableProxy());
                String level = line.getLevel().toString().toLowerCase(Locale.ROOT).replace("warn", "warning");
                print(Map.of("log", text.strip(), "level", level));
            }
        };
        printer.start();
        LoggerContext logging = (LoggerContext) LoggerFactory.getILoggerFactory();
        logging.reset();
        logging.getLogger("ROOT").setLevel(ch.qos.logback.classic.Level.INFO);
        logging.getLogger("waybill").addAppender(printer);
    }

    private static synchronized void print(Map<String, Object> line) {
        try {
            System.out.writeBytes((JSON.writeValueAsString(line) + "\n").getBytes(StandardCharsets.UTF_8));
            System.out.flush();
        } catch (JsonProcessingException error) {
            throw new UncheckedIOException(error);
        }
    }
}
