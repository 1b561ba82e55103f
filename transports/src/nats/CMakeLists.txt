target_sources(waybill_transports PRIVATE nats_broker.cpp nats_connection.cpp nats_consumer.cpp nats_group.cpp
  nats_place.cpp nats_durability.cpp)
