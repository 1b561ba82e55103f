package waybill.spring;

import javax.sql.DataSource;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.TransactionExecutionListener;
import waybill.EventIdGenerator;
import waybill.JsonEncoder;
import waybill.Outbox;
import waybill.RecordingOutbox;
import waybill.TransactionalInbox;
import waybill.TransactionalOutbox;

/** Provides an outbox and an inbox on the primary DataSource. Each bean gives way to one of the application's. */
@AutoConfiguration(afterName = {
    // Spring Boot 3 has the first two, and Spring Boot 4 the others.
    "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration",
    "org.springframework.boot.autoconfigure.jackson.JacksonAutoConfiguration",
    "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration",
    "org.springframework.boot.jackson.autoconfigure.JacksonAutoConfiguration",
    "org.springframework.boot.jackson2.autoconfigure.Jackson2AutoConfiguration"})
@ConditionalOnClass(JdbcTemplate.class)
@EnableConfigurationProperties(WaybillProperties.class)
@Import({Encoders.PreferredJackson2.class, Encoders.Jackson3.class, Encoders.Jackson2.class})
public class WaybillAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    Outbox waybillOutbox(WaybillProperties properties, ObjectProvider<JsonEncoder> encoders,
            ObjectProvider<EventIdGenerator> generators) {
        Outbox outbox = new Outbox();
        if (properties.source() != null) outbox = outbox.withSource(properties.source());
        if (properties.maxPayload() != null) outbox = outbox.withMaxPayload(properties.maxPayload().toBytes());
        if (properties.lockAggregates() != null) outbox = outbox.withLockAggregates(properties.lockAggregates());
        EventIdGenerator generator = generators.getIfAvailable();
        if (generator != null) outbox = outbox.withIdGenerator(generator);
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

    /** Lets a test's {@code new RecordingOutbox()} record what the real outbox would store. */
    @Bean
    static BeanPostProcessor waybillRecordingOptions(ObjectProvider<Outbox> outboxes) {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessBeforeInitialization(Object bean, String name) {
                if (bean instanceof RecordingOutbox recording) outboxes.ifUnique(recording::defaultTo);
                return bean;
            }
        };
    }

    /** Spring Boot gives this listener to the transaction manager that it makes. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(TransactionExecutionListener.class)
    static class Transactions {
        @Bean
        TransactionExecutionListener waybillTransactionListener() {
            return new TransactionEnds.Listener();
        }
    }
}
