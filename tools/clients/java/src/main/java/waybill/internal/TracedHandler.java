package waybill.internal;

import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.context.propagation.TextMapGetter;
import waybill.EventHandler;
import waybill.HandlerEvent;

/** Runs a handler in its event's trace. The class is loaded only if the application has OpenTelemetry. */
public record TracedHandler(EventHandler handler) implements EventHandler {
    @Override
    public void handle(HandlerEvent event) throws Exception {
        if (event.traceparent() == null) {
            handler.handle(event);
            return;
        }
        Context trace = W3CTraceContextPropagator.getInstance().extract(Context.root(), event, new Headers());
        Scope scope = trace.makeCurrent();
        try (scope) {
            handler.handle(event);
        }
    }

    private static final class Headers implements TextMapGetter<HandlerEvent> {
        @Override
        public Iterable<String> keys(HandlerEvent event) {
            return event.attributes().keySet();
        }

        @Override
        public String get(HandlerEvent event, String name) {
            return "traceparent".equals(name) ? event.traceparent() : event.attributes().get(name);
        }
    }
}
