package waybill.spring;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.core.env.Environment;
import org.springframework.core.type.AnnotatedTypeMetadata;
import waybill.JsonEncoder;

/** The encoders for the application's mapper, in the order of preference. The first that finds its mapper is used. */
final class Encoders {
    private Encoders() {
    }

    /** Of two mappers, events use the one that the application's HTTP messages do. */
    static boolean prefersJackson2(Environment environment) {
        return String.valueOf(SpringBootVersion.getVersion()).startsWith("3.")
                || "jackson2".equalsIgnoreCase(environment.getProperty("spring.http.converters.preferred-json-mapper"));
    }

    static final class PrefersJackson2 implements Condition {
        @Override
        public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
            return prefersJackson2(context.getEnvironment());
        }
    }

    @ConditionalOnClass(ObjectMapper.class)
    @Conditional(PrefersJackson2.class)
    static class PreferredJackson2 {
        @Bean
        @ConditionalOnMissingBean
        @ConditionalOnSingleCandidate(ObjectMapper.class)
        JsonEncoder waybillJsonEncoder(ObjectMapper mapper) {
            return new Jackson2Encoder(mapper);
        }
    }

    @ConditionalOnClass(tools.jackson.databind.ObjectMapper.class)
    static class Jackson3 {
        @Bean
        @ConditionalOnMissingBean
        @ConditionalOnSingleCandidate(tools.jackson.databind.ObjectMapper.class)
        JsonEncoder waybillJackson3Encoder(tools.jackson.databind.ObjectMapper mapper) {
            return new Jackson3Encoder(mapper);
        }
    }

    @ConditionalOnClass(ObjectMapper.class)
    static class Jackson2 {
        @Bean
        @ConditionalOnMissingBean
        @ConditionalOnSingleCandidate(ObjectMapper.class)
        JsonEncoder waybillJackson2Encoder(ObjectMapper mapper) {
            return new Jackson2Encoder(mapper);
        }
    }
}
