package waybill.spring;

import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.util.unit.DataSize;

/**
 * The properties {@code waybill.*}. One that is not set is null, and the outbox keeps its default.
 *
 * @param source the producer of events that name none
 * @param maxPayload the size of the largest payload
 * @param lockAggregates whether an append locks its aggregates until the transaction ends
 */
@ConfigurationProperties("waybill")
public record WaybillProperties(String source, DataSize maxPayload, Boolean lockAggregates) {
}
