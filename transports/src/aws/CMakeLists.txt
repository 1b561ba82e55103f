target_sources(waybill_transports PRIVATE
  aws_address.cpp aws_answer.cpp aws_broker.cpp aws_credentials.cpp aws_entry.cpp aws_producer.cpp aws_request.cpp)
target_link_libraries(waybill_transports PRIVATE nlohmann_json::nlohmann_json)
