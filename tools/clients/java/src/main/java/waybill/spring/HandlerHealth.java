package waybill.spring;

import java.util.Collections;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;
import waybill.HandlerStatus;

/** Actuator's component {@code waybill}. Without handlers its health is null, and Actuator leaves it out. */
final class HandlerHealth {
    private HandlerHealth() {
    }

    /**
     * Only an instance that can't work is DOWN, since all instances share the events. When Actuator sums up, it ignores
     * WARNING and CRITICAL, which it does not know, and ranks UNKNOWN behind UP.
     */
    private static String code(Map<String, HandlerStatus> tables) {
        if (!tables.values().stream().allMatch(HandlerStatus::ready)) return "DOWN";
        HandlerStatus.State worst = Collections.max(tables.values().stream().map(HandlerStatus::state).toList());
        return worst == HandlerStatus.State.OK ? "UP" : worst.name();
    }

    private static Map<String, String> details(Map<String, HandlerStatus> tables) {
        Map<String, String> details = new TreeMap<>();
        tables.forEach((table, status) -> details.put(table, status.summary()));
        return details;
    }

    @ConditionalOnClass(HealthIndicator.class)
    @Conditional(IsEnabled.class)
    static class Boot3 {
        @Bean
        @ConditionalOnMissingBean(name = {"waybillHealthIndicator", "waybillHealthContributor", "waybill"})
        HealthIndicator waybillHealthIndicator(WaybillHandlers handlers) {
            return new HealthIndicator() {
                @Override
                public Health health() {
                    return getHealth(true);
                }

                @Override
                public Health getHealth(boolean withDetails) {
                    Map<String, HandlerStatus> tables = handlers.status();
                    if (tables.isEmpty()) return null;
                    return Health.status(code(tables)).withDetails(withDetails ? details(tables) : Map.of()).build();
                }
            };
        }
    }

    @ConditionalOnClass(org.springframework.boot.health.contributor.HealthIndicator.class)
    @Conditional(IsEnabled.class)
    static class Boot4 {
        @Bean
        @ConditionalOnMissingBean(name = {"waybillHealthIndicator", "waybillHealthContributor", "waybill"})
        org.springframework.boot.health.contributor.HealthIndicator waybillHealthIndicator(WaybillHandlers handlers) {
            return () -> {
                Map<String, HandlerStatus> tables = handlers.status();
                return tables.isEmpty() ? null : org.springframework.boot.health.contributor.Health
                        .status(code(tables)).withDetails(details(tables)).build();
            };
        }
    }

    /** Obeys Actuator's usual switches. Its own condition for them has another name in each Spring Boot. */
    static final class IsEnabled implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            Environment settings = context.getEnvironment();
            return settings.getProperty("management.health.waybill.enabled", Boolean.class,
                    settings.getProperty("management.health.defaults.enabled", Boolean.class, true));
        }
    }
}
