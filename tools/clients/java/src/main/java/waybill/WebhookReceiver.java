package waybill;

import java.nio.charset.StandardCharsets;
import java.time.Clock;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import waybill.RefusedRequestException.Reason;

/** Verifies and parses the requests of a relay. It is immutable, so all threads can share one. */
public final class WebhookReceiver {
    private static final Duration TOLERANCE = Duration.ofMinutes(5);
    private static final Pattern ORIGIN = Pattern.compile("[A-Za-z0-9._:/@-]{1,64}");

    /** Null if nothing is verified. */
    private final WebhookKeys keys;
    private final Duration tolerance;
    private final Clock clock;

    private WebhookReceiver(WebhookKeys keys, Duration tolerance, Clock clock) {
        this.keys = keys;
        this.tolerance = tolerance;
        this.clock = clock;
    }

    /**
     * Makes a receiver that accepts a signature by any of these secrets ({@code whsec_}) or public keys
     * ({@code whpk_}). Blank ones are skipped, so they can be the lines of a file.
     *
     * @throws IllegalArgumentException if one is malformed, or there is none
     */
    public static WebhookReceiver of(Collection<String> secrets) {
        return new WebhookReceiver(new WebhookKeys(secrets), TOLERANCE, Clock.systemUTC());
    }

    /** Makes a receiver as {@link #of(Collection)} does. */
    public static WebhookReceiver of(String... secrets) {
        return of(List.of(secrets));
    }

    /** Makes a receiver that believes every request, for an endpoint that is protected in another way. */
    public static WebhookReceiver unverified() {
        return new WebhookReceiver(null, TOLERANCE, Clock.systemUTC());
    }

    /** Returns a copy that accepts signatures made this long before or after now. The default is 5 minutes. */
    public WebhookReceiver withTolerance(Duration value) {
        if (value.isNegative()) throw new IllegalArgumentException("the tolerance must not be negative");
        return new WebhookReceiver(keys, value, clock);
    }

    /** Returns a copy that reads the time from this clock. */
    public WebhookReceiver withClock(Clock value) {
        return new WebhookReceiver(keys, tolerance, Objects.requireNonNull(value, "clock"));
    }

    /**
     * Returns the events of a request: one, or those of a batch.
     *
     * @param headers from a name in any letter case to a String, or to a collection whose first String counts
     * @param body the bytes as they came, or null for none
     * @throws RefusedRequestException if the signature, its time or an event is not valid
     */
    public List<ReceivedEvent> receive(Map<String, ?> headers, byte[] body) {
        Map<String, String> fields = new HashMap<>();
        headers.forEach((name, given) -> {
            Object value = given instanceof Collection<?> all ? all.stream().findFirst().orElse(null) : given;
            if (name != null && value != null) fields.put(name.toLowerCase(Locale.ROOT), ((String) value).trim());
        });
        byte[] bytes = body == null ? new byte[0] : body;
        List<ReceivedEvent> events = CloudEvents.parse(fields, bytes, keys == null ? null : verifiedId(fields, bytes));
        String origin = originOf(fields);
        return events.stream().map(event -> event.from(origin)).toList();
    }

    /** Covering the request's signature keeps an origin from being moved to another request. */
    private String originOf(Map<String, String> fields) {
        String origin = fields.getOrDefault("waybill-origin", "");
        if (!ORIGIN.matcher(origin).matches()) return null;
        if (keys == null) return origin;
        byte[] content = (origin + " " + fields.get("webhook-signature")).getBytes(StandardCharsets.UTF_8);
        return keys.verify(content, new byte[0], fields.getOrDefault("waybill-origin-signature", "")) ? origin : null;
    }

    private String verifiedId(Map<String, String> fields, byte[] body) {
        String id = required(fields, "webhook-id");
        String time = required(fields, "webhook-timestamp");
        String signatures = required(fields, "webhook-signature");
        if (!keys.verify((id + "." + time + ".").getBytes(StandardCharsets.UTF_8), body, signatures)) {
            throw new RefusedRequestException(Reason.BAD_SIGNATURE,
                    "no secret matches the signature; pass the body as it came, and check the secrets");
        }
        if (!time.matches("[0-9]{1,12}") || tolerance.compareTo(
                Duration.ofSeconds(Long.parseLong(time) - clock.instant().getEpochSecond()).abs()) < 0) {
            throw new RefusedRequestException(Reason.BAD_TIME,
                    "webhook-timestamp is not within " + tolerance.toSeconds() + " seconds of now; check the clocks");
        }
        return id;
    }

    private static String required(Map<String, String> fields, String name) {
        String value = fields.getOrDefault(name, "");
        if (!value.isEmpty()) return value;
        throw new RefusedRequestException(Reason.UNSIGNED,
                "the header " + name + " is missing; give the route a sign_secret_file");
    }
}
