target_sources(waybill_transports PRIVATE mqtt_broker.cpp mqtt_consumer.cpp mqtt_numbering.cpp mqtt_session.cpp)
