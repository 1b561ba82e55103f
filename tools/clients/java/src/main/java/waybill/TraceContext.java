package waybill;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import java.util.Map;
import java.util.StringJoiner;
import java.util.function.Supplier;
import java.util.regex.Pattern;

/** The two headers of W3C Trace Context. The state may be null. */
public record TraceContext(String traceparent, String tracestate) {
    private static final Pattern PARENT = Pattern.compile("[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-.*)?");

    /** Throws an IllegalArgumentException if the parent is not in W3C's form. */
    public TraceContext {
        if (!PARENT.matcher(traceparent).matches()) throw new IllegalArgumentException("malformed traceparent");
    }

    /** Returns the 32 digits that name the trace. */
    public String traceId() {
        return traceparent.substring(3, 35);
    }

    /** Puts this context before the event's own headers, whose text stays as it is. */
    String addTo(String headers, Map<?, ?> own) {
        StringBuilder all = new StringBuilder("{\"traceparent\":").append(JsonWriter.write(traceparent));
        if (tracestate != null && !tracestate.isEmpty() && !own.containsKey("tracestate")) {
            all.append(",\"tracestate\":").append(JsonWriter.write(tracestate));
        }
        String traced = all.append(own.isEmpty() ? "}" : "," + headers.substring(headers.indexOf('{') + 1)).toString();
        // Whether an event is valid must not depend on its being traced.
        return Limits.fits(traced, Limits.MAX_HEADERS) ? traced : headers;
    }

    static Supplier<TraceContext> automatic() {
        return hasOpenTelemetry() ? new OpenTelemetry() : () -> null;
    }

    static boolean hasOpenTelemetry() {
        try {
            Class.forName("io.opentelemetry.api.trace.Span", false, TraceContext.class.getClassLoader());
            return true;
        } catch (ClassNotFoundException absent) {
            return false;
        }
    }

    /** The current span. The class is loaded only if the application has OpenTelemetry. */
    private static final class OpenTelemetry implements Supplier<TraceContext> {
        @Override
        public TraceContext get() {
            SpanContext span = Span.current().getSpanContext();
            if (!span.isValid()) return null;
            StringJoiner state = new StringJoiner(",");
            span.getTraceState().forEach((key, value) -> state.add(key + "=" + value));
            String parent = String.join("-", "00", span.getTraceId(), span.getSpanId(), span.getTraceFlags().asHex());
            return new TraceContext(parent, state.toString());
        }
    }
}
