package waybill.spring;

import org.springframework.context.ApplicationContext;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.ApplicationContextEvent;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.Ordered;

/** Does for the handlers what the phases of Spring's lifecycle can't. It is thread-safe. */
class ContextEvents implements ApplicationListener<ApplicationContextEvent>, Ordered {
    private final ApplicationContext context;
    private final WaybillHandlers handlers;

    ContextEvents(ApplicationContext context, WaybillHandlers handlers) {
        this.context = context;
        this.handlers = handlers;
    }

    @Override
    public void onApplicationEvent(ApplicationContextEvent event) {
        // The events of child contexts come here too.
        if (event.getApplicationContext() != context) return;
        if (event instanceof ContextRefreshedEvent) handlers.prepareTables();
        // Spring's schedulers refuse tasks from this event on, which comes before any phase. A handler may need them.
        if (event instanceof ContextClosedEvent) handlers.stop();
    }

    @Override
    public boolean supportsAsyncExecution() {
        return false;
    }

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }
}
