package waybill.test;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static waybill.test.Database.event;

import com.fasterxml.jackson.annotation.JsonIgnore;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.util.ClassUtils;
import waybill.InvalidEventException;
import waybill.Outbox;
import waybill.RecordingOutbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

/** The mapper that the application's properties configure serialises the payloads, also for a fake. */
@Timeout(300)
class JacksonTest {
    record Paid(long orderId, @JsonIgnore String card) {
    }

    @EnableAutoConfiguration
    static class WithFake {
        @Bean
        RecordingOutbox fake() {
            return new RecordingOutbox();
        }
    }

    @EnableAutoConfiguration
    static class WithOwnOptions {
        @Bean
        RecordingOutbox fake() {
            return new RecordingOutbox(new Outbox());
        }
    }

    private static String recorded(Class<?> application, String... properties) {
        try (ConfigurableApplicationContext context = Boot.start(application, "jdbc:h2:mem:", List.of(), properties)) {
            TransactionalOutbox outbox = context.getBean(TransactionalOutbox.class);
            outbox.append(event("E").payload(new Paid(7, "4111")));
            Object failing = List.of(new Object() {
                public int getCents() {
                    throw new ArithmeticException();
                }
            });
            for (Object bad : List.of(List.of(Double.NaN), new double[] {Double.NaN}, failing)) {
                assertThrows(InvalidEventException.class, () -> outbox.append(event("bad").payload(bad)));
            }
            RecordingOutbox fake = (RecordingOutbox) context.getBean(TransactionalInbox.class);
            return fake.events().get(0).source() + " " + fake.events().get(0).payload();
        }
    }

    @Test
    void aFakeRecordsWhatProductionStores() {
        assertEquals("shop {\"order_id\":7}",
                recorded(WithFake.class, "waybill.source=shop", "spring.jackson.property-naming-strategy=SNAKE_CASE"));
    }

    @Test
    void aFakeKeepsItsOwnOptions() {
        assertEquals("waybill {\"orderId\":7,\"card\":\"4111\"}",
                recorded(WithOwnOptions.class, "waybill.source=shop"));
    }

    @Test
    void jackson2IsUsedWhereHttpUsesIt() {
        // Only Spring Boot 4 with its module for Jackson 2 has two mappers.
        boolean hasBoth = ClassUtils.isPresent(
                "org.springframework.boot.jackson2.autoconfigure.Jackson2AutoConfiguration", null);
        assertEquals(hasBoth ? "waybill {\"order-id\":7}" : "waybill {\"orderId\":7}", recorded(WithFake.class,
                "spring.http.converters.preferred-json-mapper=" + (hasBoth ? "jackson2" : "jackson"),
                "spring.jackson2.property-naming-strategy=KEBAB_CASE"));
    }
}
