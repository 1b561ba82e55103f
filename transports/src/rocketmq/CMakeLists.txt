find_package(CURL 7.87 REQUIRED)
find_package(OpenSSL REQUIRED)
find_package(ZLIB REQUIRED)
target_sources(waybill_transports PRIVATE
  remoting.cpp rocketmq_broker.cpp rocketmq_consumer.cpp rocketmq_producer.cpp rocketmq_wire.cpp)
target_link_libraries(waybill_transports PRIVATE CURL::libcurl OpenSSL::Crypto ZLIB::ZLIB nlohmann_json::nlohmann_json)
