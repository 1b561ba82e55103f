package waybill.test;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import waybill.AppendResult;
import waybill.Dialect;
import waybill.Event;
import waybill.Inbox;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RawJson;
import waybill.Schema;
import waybill.Sqlite;
import waybill.StoredEvent;

/** Does what tests/clients/vectors_test.py and bench.py ask, a line at a time. */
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
            case "append" -> describe(outbox.append(connection, eventOf((Map<?, ?>) request.get("event"))));
            case "consume_once" ->
                Map.of("result", Inbox.consumeOnce(connection, text(request, "consumer"), text(request, "event_no")));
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
            case "create_schema" -> Schema.create(connection);
            case "begin" -> connection.setAutoCommit(false);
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

    private static Event eventOf(Map<?, ?> given) {
        String number = text(given, "event_no");
        String aggregate = text(given, "aggregate_type");
        String type = text(given, "event_type");
        Event event = given.containsKey("aggregate_number")
                ? Event.of(number, aggregate, Long.parseLong(text(given, "aggregate_number")), type)
                : Event.of(number, aggregate, text(given, "aggregate_id"), type);
        given.forEach((name, value) -> {
            switch ((String) name) {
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
        boolean isBare = "insert".equals(request.get("what"));
        int count = (Integer) request.get("count");
        int perTransaction = (Integer) request.get("per_transaction");
        String payload = Dialect.of(connection) == Dialect.POSTGRES ? "CAST(? AS json)" : "?";
        connection.setAutoCommit(false);
        try (PreparedStatement insert = connection.prepareStatement("INSERT INTO biz_outbox_event (event_no, "
                + "aggregate_type, aggregate_id, event_type, event_source, publish_channel, topic, event_payload) "
                + "VALUES (?, ?, ?, ?, ?, ?, ?, " + payload + ")")) {
            long start = System.nanoTime();
            for (int at = 0; at < count; at++) {
                String number = (String) request.get("prefix") + at;
                Map<String, ?> order = Map.of("orderId", at, "customer", "Ada Lovelace", "cents", 5990, "paid", true,
                        "address", "12 St James's Square, London SW1Y 4JH, United Kingdom",
                        "items", List.of(Map.of("sku", "ENGINE-1", "count", 1), Map.of("sku", "CARD-80", "count", 9)));
                if (isBare) {
                    String[] values = {number, "ORDER", Integer.toString(at), "ORDER_PAID", "waybill", "MQ",
                        "order.paid", JSON.writeValueAsString(order)};
                    for (int column = 0; column < values.length; column++) insert.setString(column + 1, values[column]);
                    insert.executeUpdate();
                } else {
                    Event event = Event.of(number, "ORDER", at, "ORDER_PAID").topic("order.paid").payload(order);
                    outbox.append(connection, event).orThrow();
                }
                if ((at + 1) % perTransaction == 0 || at + 1 == count) connection.commit();
            }
            return (System.nanoTime() - start) / 1e9;
        } finally {
            connection.setAutoCommit(true);
        }
    }

    private static Map<String, ?> describe(AppendResult result) {
        String status = result.status().name().toLowerCase(Locale.ROOT);
        return result.differingColumn() == null
                ? Map.of("result", status) : Map.of("result", status, "field", result.differingColumn());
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
