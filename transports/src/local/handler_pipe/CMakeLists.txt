# Only the command needs it: a C++ program has `handler:`.
add_library(waybill_service_link STATIC
  call_message.cpp
  open_calls.cpp
  parent_pipes.cpp
  service_link.cpp
  service_transport.cpp
  sent_call.cpp)
waybill_target(waybill_service_link)
waybill_quick_to_build(waybill_service_link)
target_include_directories(waybill_service_link PRIVATE ../..)
target_link_libraries(waybill_service_link PUBLIC waybill::transports PRIVATE nlohmann_json::nlohmann_json)
