target_sources(waybill_transports PRIVATE
  bearer_token.cpp kafka_broker.cpp kafka_client.cpp kafka_consumer.cpp kafka_group.cpp kafka_producer.cpp
  kafka_settings.cpp partition_reader.cpp kafka_durability.cpp)
target_link_libraries(waybill_transports PRIVATE nlohmann_json::nlohmann_json)
