package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static waybill.test.Database.event;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.context.Scope;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import waybill.AppendResult;
import waybill.Event;
import waybill.EventConflictException;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RawJson;
import waybill.RecordingOutbox;
import waybill.RefusedRequestException;
import waybill.StoredEvent;
import waybill.TraceContext;
import waybill.WebhookReceiver;

/** Java's own values and the trace context, on the fake, which makes its rows as the real outbox does. */
class ValuesTest {
    private static final String TRACE = "4bf92f3577b34da6a3ce929d0e0e4736";
    private static final String PARENT = "00-" + TRACE + "-00f067aa0ba902b7-01";

    private record Line(String sku, BigDecimal price, DayOfWeek day, Instant at, List<Object> rest) {
    }

    private static StoredEvent row(Outbox outbox, Event event) {
        RecordingOutbox fake = new RecordingOutbox(outbox);
        fake.append(event);
        return fake.events().get(0);
    }

    private static StoredEvent row(Event event) {
        return row(new Outbox(), event);
    }

    private static void refused(Outbox outbox, Event event, String field, String words) {
        InvalidEventException refusal = assertThrows(InvalidEventException.class, () -> row(outbox, event));
        assertEquals(field, refusal.field());
        assertTrue(refusal.getMessage().contains(words), refusal.getMessage());
    }

    @Test
    void recordsAndScalarsAreSerialised() {
        Line line = new Line("A", new BigDecimal("1.50"), DayOfWeek.MONDAY, Instant.EPOCH, Arrays.asList(null, 1e30));
        assertEquals("{\"sku\":\"A\",\"price\":1.50,\"day\":\"MONDAY\",\"at\":\"1970-01-01T00:00:00Z\","
                + "\"rest\":[null,1.0E30]}", row(event("E").payload(line)).payload());
        assertEquals("null", row(event("E").payload(null)).payload());
    }

    @Test
    void everyCharacterSurvives() throws IOException {
        String text = IntStream.range(0, 300).mapToObj(Character::toString).collect(Collectors.joining()) + "😀";
        assertEquals(text, new ObjectMapper().readValue(row(event("E").payload(text)).payload(), String.class));
    }

    @Test
    void valuesThatAreNotJsonAreRefused() {
        List<Object> cycle = new ArrayList<>();
        cycle.add(cycle);
        for (Object value : List.of(Double.NaN, List.of(Float.NEGATIVE_INFINITY), LocalDateTime.now(), Map.of(1, 2),
                "\uD83D", cycle, List.of(new RawJson("1")))) {
            refused(new Outbox(), event("E").payload(value), "event_payload", "event_payload is not valid JSON");
        }
        refused(new Outbox(), event("E").headers(Map.of("a", Double.NaN)), "event_headers", "not a valid JSON object");
        refused(new Outbox(), Event.of("E", "ORDER", 1, "ORDER_PAID"), "event_payload", "is required");
        refused(new Outbox(), event(null), "event_no", "event '': event_no is required");
    }

    @Test
    void optionsApply() {
        assertEquals("shop", row(new Outbox().withSource("shop"), event("E")).source());
        assertEquals("own", row(new Outbox().withSource("shop"), event("E").source("own")).source());
        refused(new Outbox().withMaxPayload(4), event("E").payload("订"), "event_payload", "5 bytes long");
        refused(new Outbox().withEncoder(value -> "{"), event("E"), "event_payload", "it ends too early");
        Outbox jackson = new Outbox().withEncoder(new ObjectMapper()::writeValueAsString);
        assertEquals("[1]", row(jackson, event("E").payload(new int[] {1})).payload());
        refused(jackson, event("E").payload(new Object()), "event_payload", "the encoder refused it");
    }

    @Test
    void timesAreChecked() {
        Outbox outbox = new Outbox();
        refused(outbox, event("E").delay(Duration.ZERO).notBefore(Instant.EPOCH), "next_retry_time", "both");
        refused(outbox, event("E").delay(Duration.ofSeconds(Long.MAX_VALUE)), "next_retry_time", "outside the years");
        refused(outbox, event("E").notBefore(Instant.MIN), "next_retry_time", "outside the years");
    }

    @Test
    void bytesAreWrapped() {
        String payload = row(event("E").payload(RawJson.binary("image/png", new byte[] {0, -1}))).payload();
        assertTrue(payload.contains("\"data_base64\":\"AP8=\""), payload);
        refused(new Outbox(), event("E").payload(RawJson.binary("png", new byte[0])), "event_payload", "media type");
    }

    @Test
    void theFakeComparesAndConsumes() {
        RecordingOutbox fake = new RecordingOutbox();
        assertEquals(AppendResult.Status.INSERTED, fake.append(event("E")).status());
        assertEquals(AppendResult.Status.DUPLICATE, fake.append(event("E")).status());
        List<Event> list = List.of(event("E").topic(""), event("F"));
        assertEquals("topic", assertThrows(EventConflictException.class, () -> fake.appendAll(list)).field());
        assertEquals(2, fake.events().size());
        assertThrows(EventConflictException.class,
                () -> fake.append(event("E").notBefore(Instant.parse("2100-01-01T00:00:00Z"))));
        assertTrue(fake.consumeOnce("billing", "F", "eu"));
        assertTrue(fake.consumeOnce("billing", "F", "us"));
        assertFalse(fake.consumeOnce("billing", "F", "us"));
        assertTrue(fake.consumeOnce("billing", "E"));
        assertFalse(fake.consumeOnce("billing", "E"));
        assertFalse(fake.consumeOnce("billing", "E", "eu"));
        fake.clear();
        assertEquals(List.of(), fake.events());
    }

    @Test
    void theFakeTakesListsAndIdsAsTheTableDoes() {
        RecordingOutbox fake = new RecordingOutbox(new Outbox().withIdGenerator(new AtomicLong(6)::incrementAndGet));
        assertThrows(InvalidEventException.class, () -> fake.appendAll(List.of(event("A"), event("B").id(0))));
        Event numbered = Event.of("ORDER", 1, "ORDER_PAID").payload(1);
        assertEquals(7, UUID.fromString(numbered.eventNo()).version());
        assertEquals(List.of("INSERTED", "INSERTED", "DUPLICATE"),
                fake.appendAll(List.of(event("A"), numbered, numbered)).stream().map(one -> one.status().name())
                        .toList());
        assertEquals(AppendResult.Status.DUPLICATE, fake.append(event("A").id(8)).status());
        assertThrows(IllegalStateException.class, () -> fake.append(event("C").id(8)));
    }

    @Test
    void aReceivedBodyKeepsItsDigits() {
        Map<String, List<String>> headers = Map.of("Ce-specversion", List.of("1.0"), "Ce-id", List.of("E"),
                "Ce-source", List.of("shop"), "Ce-type", List.of("ORDER_PAID"));
        Function<String, Object> json = body -> WebhookReceiver.unverified()
                .receive(headers, body.getBytes(StandardCharsets.UTF_8)).get(0).json();
        assertEquals(List.of(Long.MIN_VALUE, new BigDecimal("9223372036854775808"), new BigDecimal("199.00"), "订"),
                json.apply("[-9223372036854775808, 9223372036854775808, 199.00, \"订\"]"));
        for (String body : List.of("", "{", "1e99999999999")) {
            assertEquals(400, assertThrows(RefusedRequestException.class, () -> json.apply(body)).status());
        }
    }

    @Test
    void theCurrentSpanIsRecordedUnlessTheEventHasItsOwn() {
        assertNull(row(event("E")).headers());
        Scope scope = Span.wrap(SpanContext.create(TRACE, "00f067aa0ba902b7", TraceFlags.getSampled(),
                TraceState.builder().put("vendor", "x").build())).makeCurrent();
        try (scope) {
            String context = "{\"traceparent\":\"" + PARENT + "\",\"tracestate\":\"vendor=x\"";
            assertEquals(context + "}", row(event("E")).headers());
            assertEquals(context + "}", row(event("E").headers(new RawJson(" { } "))).headers());
            assertEquals(context + ",\"a\": 1.0}", row(event("E").headers(new RawJson("{\"a\": 1.0}"))).headers());
            assertEquals(TRACE, row(event("E")).traceId());
            assertEquals("own", row(event("E").traceId("own")).traceId());
            StoredEvent own = row(event("E").headers(Map.of("traceparent", "own")));
            assertEquals("{\"traceparent\":\"own\"}", own.headers());
            assertNull(own.traceId());
            assertEquals(65_536, row(event("E").headers(Map.of("a", "x".repeat(65_528)))).headers().length());
        }
    }

    @Test
    void anotherTracerIsOneLine() {
        StoredEvent row = row(new Outbox().withTracing(() -> new TraceContext(PARENT, null)), event("E"));
        assertEquals("{\"traceparent\":\"" + PARENT + "\"}", row.headers());
    }
}
