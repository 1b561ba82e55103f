# waybill::sources reads files and messages, for which it needs libraries that nothing else of ours does. The command
# must have it; otherwise it is built where they are found, unless a list of components leaves it out.
if(WAYBILL_BUILD_COMMAND OR "sources" IN_LIST WAYBILL_COMPONENTS)
  set(required REQUIRED)
elseif(WAYBILL_COMPONENTS)
  return()
endif()
find_package(ZLIB ${required})
find_path(WAYBILL_CSV_INCLUDE_DIR csv.h ${required} DOC "libcsv's header (Debian: libcsv-dev)")
find_library(WAYBILL_CSV_LIBRARY csv ${required} DOC "libcsv (Debian: libcsv-dev)")
if(NOT (ZLIB_FOUND AND WAYBILL_CSV_INCLUDE_DIR AND WAYBILL_CSV_LIBRARY))
  message(STATUS "waybill: without waybill::sources, which needs zlib and libcsv (Debian: zlib1g-dev, libcsv-dev)")
  return()
endif()

waybill_library(sources SOURCES
  broker_source.cpp
  buffered_events.cpp
  delayed_events.cpp
  delivered_rows.cpp
  durable_log_consumer.cpp
  log_consumer.cpp
  log_positions.cpp
  log_rows.cpp
  log_source.cpp
  message_reader.cpp
  message_sink.cpp
  refusal_sink.cpp
  reread.cpp
  row_event_number_assigner.cpp
  row_sink.cpp
  source_health.cpp
  store_group.cpp
  straight_log_consumer.cpp
  undelivered_batches.cpp
  unreadable.cpp)
waybill_sources_in(waybill_sources ../input byte_source calendar compression encoding event_reader input_file
  json_framing read_ahead spelling table_framing table_rows)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_compile_definitions(waybill_sources PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()
target_include_directories(waybill_sources PRIVATE ..)
target_include_directories(waybill_sources SYSTEM PRIVATE "${WAYBILL_CSV_INCLUDE_DIR}")
target_link_libraries(waybill_sources PUBLIC waybill::transports PRIVATE
  ZLIB::ZLIB "${WAYBILL_CSV_LIBRARY}" nlohmann_json::nlohmann_json)
