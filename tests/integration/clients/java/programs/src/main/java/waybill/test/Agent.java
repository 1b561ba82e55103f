package waybill.test;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Clock;
import java.time.Duration;
import java.time.Instant;
import java.time.ZoneOffset;
import java.util.ArrayList;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import waybill.AppendResult;
import waybill.ChangeResult;
import waybill.Dialect;
import waybill.Event;
import waybill.EventConflictException;
import waybill.Inbox;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RawJson;
import waybill.ReceivedEvent;
import waybill.RefusedRequestException;
import waybill.Schema;
import waybill.Sqlite;
import waybill.StoredEvent;
import waybill.TestRelay;
import waybill.WebhookReceiver;

/** Does what tests/integration/clients/vectors_test.py and the other scripts there ask, a line at a time. */
public final class Agent {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Outbox outbox = new Outbox();
    private Connection connection;

    private Agent() {
    }

    public static void main(String[] args) throws IOException {
        Agent agent = new Agent();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Map<String, ?> answer;
            try {
                answer = agent.answer(JSON.readValue(line, Map.class));
            } catch (InvalidEventException refusal) {
                answer = Map.of("invalid", refusal.field(), "message", refusal.getMessage());
            } catch (EventConflictException taken) {
                answer = Map.of("conflict", taken.field(), "event_no", taken.eventNo(), "message", taken.getMessage());
            } catch (RefusedRequestException refusal) {
                answer = Map.of("refused", refusal.reason().name().toLowerCase(Locale.ROOT), "status", refusal.status(),
                        "message", refusal.getMessage());
            } catch (NumberFormatException beyondLong) {
                answer = Map.of("cannot_tell", true);
            } catch (SQLException | RuntimeException error) {
                answer = Map.of("error", error.toString());
            }
            System.out.write(JSON.writeValueAsBytes(answer));
            System.out.println();
        }
    }

    private Map<String, ?> answer(Map<?, ?> request) throws SQLException, IOException {
        return switch (text(request, "op")) {
            case "drivers" -> Drivers.BY_SCHEME;
            case "append" -> {
                Event event = eventOf(request.get("event"));
                yield describe(event, outboxFor(request).append(connection, event));
            }
            case "append_all" -> {
                List<Event> events = ((List<?>) request.get("events")).stream().map(Agent::eventOf).toList();
                Iterator<AppendResult> results = outboxFor(request).appendAll(connection, events).iterator();
                yield Map.of("result", events.stream().map(event -> describe(event, results.next())).toList());
            }
            case "cancel", "reschedule" -> Map.of("result", change(request).name().toLowerCase(Locale.ROOT));
            case "receive" -> Map.of("result", receive(request).stream().map(Agent::describe).toList());
            case "deliver" -> Map.of("result", deliver(request).stream().map(Agent::describe).toList());
            case "consume_once" -> Map.of("result", Inbox.consumeOnce(connection, text(request, "consumer"),
                    text(request, "event_no"), text(request, "origin")));
            case "events" -> Map.of("result", Outbox.events(connection).stream().map(Agent::describe).toList());
            case "time" -> Map.of("seconds", time(request));
            default -> perform(request);
        };
    }

    private Map<String, ?> perform(Map<?, ?> request) throws SQLException {
        switch (text(request, "op")) {
            case "connect" -> {
                if (connection != null) connection.close();
                connection = DriverManager.getConnection(
                        Drivers.jdbcUrl(text(request, "driver"), text(request, "url")));
                if (Dialect.of(connection) == Dialect.SQLITE) Sqlite.configure(connection);
            }
            case "create_schema" -> Schema.create(connection, (String) request.get("preset"));
            case "sql" -> {
                try (Statement statement = connection.createStatement()) {
                    statement.execute(text(request, "sql"));
                }
            }
            case "begin" -> {
                if (Boolean.TRUE.equals(request.get("serializable"))) {
                    connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
                }
                connection.setAutoCommit(false);
            }
            case "commit" -> {
                connection.commit();
                connection.setAutoCommit(true);
            }
            case "rollback" -> {
                connection.rollback();
                connection.setAutoCommit(true);
            }
            default -> throw new IllegalArgumentException("unknown op " + request.get("op"));
        }
        return Map.of();
    }

    private ChangeResult change(Map<?, ?> request) throws SQLException {
        String number = text(request, "event_no");
        if (request.get("delay_ms") instanceof Number millis) {
            return outbox.reschedule(connection, number, Duration.ofMillis(millis.longValue()));
        }
        if (request.get("not_before_ms") instanceof Number millis) {
            return outbox.reschedule(connection, number, Instant.ofEpochMilli(millis.longValue()));
        }
        return outbox.cancel(connection, number);
    }

    private Outbox outboxFor(Map<?, ?> request) {
        String first = text(request, "first_id");
        Outbox chosen = request.containsKey("declines_lock") ? outbox.withLockAggregates(false) : outbox;
        return first == null ? chosen : chosen.withIdGenerator(new AtomicLong(Long.parseLong(first))::getAndIncrement);
    }

    private static List<ReceivedEvent> receive(Map<?, ?> request) {
        WebhookReceiver receiver = request.containsKey("unverified") ? WebhookReceiver.unverified()
                : WebhookReceiver.of(JSON.convertValue(request.get("secrets"), String[].class));
        if (request.get("tolerance") instanceof Number seconds) {
            receiver = receiver.withTolerance(Duration.ofSeconds(seconds.longValue()));
        }
        Map<String, Object> headers = new HashMap<>();
        ((Map<?, ?>) request.get("headers")).forEach((name, value) -> headers.put((String) name, value));
        Instant now = Instant.ofEpochSecond(((Number) request.get("now")).longValue());
        return receiver.withClock(Clock.fixed(now, ZoneOffset.UTC))
                .receive(headers, Base64.getDecoder().decode(text(request, "body_base64")));
    }

    private static List<ReceivedEvent> deliver(Map<?, ?> request) {
        TestRelay relay = TestRelay.on(text(request, "store"));
        if (request.get("program") instanceof String program) relay = relay.withProgram(Path.of(program));
        if (request.get("timeout_ms") instanceof Number millis) {
            relay = relay.withTimeout(Duration.ofMillis(millis.longValue()));
        }
        return relay.deliver();
    }

    private static Event eventOf(Object members) {
        Map<?, ?> given = (Map<?, ?>) members;
        String number = text(given, "event_no");
        String aggregate = text(given, "aggregate_type");
        String type = text(given, "event_type");
        Event event;
        if (given.containsKey("aggregate_number")) {
            event = Event.of(number, aggregate, Long.parseLong(text(given, "aggregate_number")), type);
        } else {
            String id = text(given, "aggregate_id");
            event = number == null ? Event.of(aggregate, id, type) : Event.of(number, aggregate, id, type);
        }
        given.forEach((name, value) -> {
            switch ((String) name) {
                case "id" -> event.id(Long.parseLong(text(given, name)));
                case "data" -> event.payload(value instanceof String ? text(given, name) : value);
                case "event_payload" -> event.payload(new RawJson(text(given, name)));
                case "event_headers" -> event.headers(new RawJson(text(given, name)));
                case "event_version" -> event.version((Integer) value);
                case "event_source" -> event.source(text(given, name));
                case "publish_channel" -> event.channel(text(given, name));
                case "topic" -> event.topic(text(given, name));
                case "routing_key" -> event.routingKey(text(given, name));
                case "trace_id" -> event.traceId(text(given, name));
                case "remark" -> event.remark(text(given, name));
                case "max_retry_count" -> event.maxAttempts((Integer) value);
                case "delay_ms" -> event.delay(Duration.ofMillis(((Number) value).longValue()));
                case "not_before_ms" -> event.notBefore(Instant.ofEpochMilli(((Number) value).longValue()));
                case "event_no", "aggregate_type", "aggregate_id", "aggregate_number", "event_type" -> { }
                default -> throw new IllegalArgumentException("unknown member " + name);
            }
        });
        return event;
    }

    private double time(Map<?, ?> request) throws SQLException, IOException {
        String what = text(request, "what");
        int count = (Integer) request.get("count");
        int perTransaction = (Integer) request.get("per_transaction");
        int perCall = what.endsWith("_all") ? perTransaction : 1;
        String payload = Dialect.of(connection) == Dialect.POSTGRES ? "CAST(? AS json)" : "?";
        String row = "(?, ?, ?, ?, ?, ?, ?, " + payload + ")";
        connection.setAutoCommit(false);
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO biz_outbox_event (event_no, "
                + "aggregate_type, aggregate_id, event_type, event_source, publish_channel, topic, event_payload) "
                + "VALUES " + String.join(", ", Collections.nCopies(perCall, row)))) {
            long start = System.nanoTime();
            for (int from = 0; from < count; from += perCall) {
                if (what.startsWith("insert")) {
                    insert(insert, text(request, "prefix"), from, perCall);
                } else {
                    append(request, from, perCall);
                }
                if ((from + perCall) % perTransaction == 0 || from + perCall == count) connection.commit();
            }
            return (System.nanoTime() - start) / 1e9;
        } finally {
            connection.setAutoCommit(true);
        }
    }

    private static void insert(PreparedStatement insert, String prefix, int from, int count)
            throws SQLException, IOException {
        int parameter = 1;
        for (int at = from; at < from + count; at++) {
            for (String value : new String[] {prefix + at, "ORDER", Integer.toString(at), "ORDER_PAID", "waybill", "MQ",
                "order.paid", JSON.writeValueAsString(order(at))}) {
                insert.setString(parameter++, value);
            }
        }
        insert.executeUpdate();
    }

    private void append(Map<?, ?> request, int from, int count) throws SQLException {
        String prefix = text(request, "prefix");
        String kind = request.get("aggregate_type") instanceof String given ? given : "ORDER";
        List<Event> events = new ArrayList<>();
        for (int at = from; at < from + count; at++) {
            events.add(Event.of(prefix + at, kind, at, "ORDER_PAID").topic("order.paid").payload(order(at)));
        }
        outboxFor(request).appendAll(connection, events);
    }

    private static Map<String, ?> order(int id) {
        return Map.of("orderId", id, "customer", "Ada Lovelace", "cents", 5990, "paid", true,
                "address", "12 St James's Square, London SW1Y 4JH, United Kingdom",
                "items", List.of(Map.of("sku", "ENGINE-1", "count", 1), Map.of("sku", "CARD-80", "count", 9)));
    }

    private static Map<String, ?> describe(Event event, AppendResult result) {
        return Map.of("result", result.status().name().toLowerCase(Locale.ROOT), "event_no", event.eventNo());
    }

    private static Map<String, ?> describe(ReceivedEvent event) {
        Map<String, Object> answer = new HashMap<>(Map.of("event_no", event.eventNo(), "event_type", event.eventType(),
                "event_source", event.source(), "content_type", event.contentType(), "attributes", event.attributes(),
                "body_base64", Base64.getEncoder().encodeToString(event.body())));
        answer.put("aggregate_type", event.aggregateType());
        answer.put("aggregate_id", event.aggregateId());
        answer.put("origin", event.origin());
        answer.put("topic", event.topic());
        return answer;
    }

    private static Map<String, ?> describe(StoredEvent event) {
        Map<String, Object> row = new HashMap<>(Map.of("event_no", event.eventNo(), "event_payload", event.payload()));
        row.put("not_before_ms", event.notBefore() == null ? null : event.notBefore().toEpochMilli());
        return row;
    }

    private static String text(Map<?, ?> object, Object name) {
        String text = (String) object.get(name);
        return text == null ? null : text.replace('\uF8FF', '\uD83D');
    }
}
