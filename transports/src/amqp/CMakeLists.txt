target_sources(waybill_transports PRIVATE amqp_broker.cpp amqp_connection.cpp amqp_consumer.cpp amqp_place.cpp)
