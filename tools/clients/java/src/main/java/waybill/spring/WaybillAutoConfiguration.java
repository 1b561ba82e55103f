package waybill.spring;

import com.fasterxml.jackson.databind.ObjectMapper;
import javax.sql.DataSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.autoconfigure.jackson.JacksonAutoConfiguration;
import org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.jdbc.core.JdbcTemplate;
import waybill.JsonEncoder;
import waybill.Outbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

/** Provides an outbox and an inbox on the primary DataSource. Each bean gives way to one of the application's. */
@AutoConfiguration(after = {DataSourceAutoConfiguration.class, JacksonAutoConfiguration.class})
@ConditionalOnClass(JdbcTemplate.class)
@EnableConfigurationProperties(WaybillProperties.class)
public class WaybillAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    Outbox waybillOutbox(WaybillProperties properties, ObjectProvider<JsonEncoder> encoders) {
        Outbox outbox = new Outbox();
        if (properties.source() != null) outbox = outbox.withSource(properties.source());
        if (properties.maxPayload() != null) outbox = outbox.withMaxPayload(properties.maxPayload().toBytes());
        JsonEncoder encoder = encoders.getIfAvailable();
        return encoder == null ? outbox : outbox.withEncoder(encoder);
    }

    @Bean
    @ConditionalOnMissingBean
    @ConditionalOnSingleCandidate(DataSource.class)
    TransactionalOutbox waybillTransactionalOutbox(DataSource dataSource, Outbox outbox) {
        return SpringTransactions.outbox(dataSource, outbox);
    }

    @Bean
    @ConditionalOnMissingBean
    @ConditionalOnSingleCandidate(DataSource.class)
    TransactionalInbox waybillTransactionalInbox(DataSource dataSource) {
        return SpringTransactions.inbox(dataSource);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(ObjectMapper.class)
    static class Jackson {
        @Bean
        @ConditionalOnMissingBean
        @ConditionalOnSingleCandidate(ObjectMapper.class)
        JsonEncoder waybillJsonEncoder(ObjectMapper mapper) {
            return new JacksonEncoder(mapper);
        }
    }
}
