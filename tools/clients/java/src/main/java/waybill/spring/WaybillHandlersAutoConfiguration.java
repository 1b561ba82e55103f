package waybill.spring;

import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/** Runs the application's {@link WaybillHandler} methods. If it has none, no process and no thread is started. */
@AutoConfiguration
@EnableConfigurationProperties(HandlerProperties.class)
@Import({HandlerHealth.Boot3.class, HandlerHealth.Boot4.class})
public class WaybillHandlersAutoConfiguration {
    /** The bean's name leaves {@code waybillHandlers} to an application's class of that name. */
    @Bean
    WaybillHandlers waybillHandlersLifecycle(ConfigurableListableBeanFactory beans, HandlerProperties properties) {
        return new WaybillHandlers(beans, properties);
    }

    @Bean
    ContextEvents waybillContextEvents(ApplicationContext context, WaybillHandlers handlers) {
        return new ContextEvents(context, handlers);
    }
}
