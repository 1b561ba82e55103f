# OpenTelemetry in OTLP's JSON form over libcurl: Debian 12 has no opentelemetry-cpp.
find_package(CURL REQUIRED)

add_library(waybill_otlp STATIC
  collector.cpp
  exporter.cpp
  messages.cpp
  settings.cpp
  trace_context.cpp
  tracing.cpp)
add_library(waybill::otlp ALIAS waybill_otlp)
waybill_target(waybill_otlp)
waybill_lightly_optimised(waybill_otlp)
target_compile_definitions(waybill_otlp INTERFACE WAYBILL_WITH_OTLP=1)
target_link_libraries(waybill_otlp PUBLIC waybill::server PRIVATE CURL::libcurl nlohmann_json::nlohmann_json Threads::Threads)
