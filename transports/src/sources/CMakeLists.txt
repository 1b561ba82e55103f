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

waybill_library(sources)
waybill_sources(waybill_sources .
  HOT broker_source log_rows message_reader message_sink reread row_event_number_assigner source_health store_group
    unreadable)
waybill_sources(waybill_sources input
  HOT byte_source calendar compression encoding event_reader input_file json_framing read_ahead spelling table_framing
    table_rows)
waybill_sources(waybill_sources ../features/log
  HOT buffered_events delayed_events delivered_rows durable_log_consumer log_consumer log_positions log_source
    straight_log_consumer undelivered_batches)
target_include_directories(waybill_sources PRIVATE ..)
target_include_directories(waybill_sources SYSTEM PRIVATE "${WAYBILL_CSV_INCLUDE_DIR}")
target_link_libraries(waybill_sources PUBLIC waybill::transports PRIVATE
  ZLIB::ZLIB "${WAYBILL_CSV_LIBRARY}" nlohmann_json::nlohmann_json)
