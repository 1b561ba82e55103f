target_sources(waybill_transports PRIVATE nats_broker.cpp nats_connection.cpp nats_consumer.cpp nats_durable_consumer.cpp
  nats_read_position.cpp nats_durability.cpp)
