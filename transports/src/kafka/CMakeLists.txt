target_sources(waybill_transports PRIVATE kafka_broker.cpp kafka_client.cpp kafka_consumer.cpp kafka_producer.cpp)
