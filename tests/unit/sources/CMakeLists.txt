# Sources with a scripted broker or log and a SQLite store, so that their rare paths are tested without a server.
if(NOT (TARGET waybill_sources AND WAYBILL_WITH_SQLITE))
  return()
endif()
find_package(ZLIB REQUIRED)

# The program defines the functions of brokers/catalog.cpp itself, which is an object of its own in the library.
waybill_test(sources QUICK LIBS waybill::sources waybill::backends ZLIB::ZLIB waybill_virtual_time SOURCES
  broker_test.cpp
  health_test.cpp
  inbox_test.cpp
  log_connection_test.cpp
  log_positions_test.cpp
  log_rows_test.cpp
  log_straight_test.cpp
  log_test.cpp
  order_test.cpp
  reader_lease_test.cpp
  reading_test.cpp
  reread_test.cpp
  scripted_log.cpp
  scripted_source.cpp
  store_test.cpp
  ../../support/process.cpp
  delivered_rows_test.cpp)
target_include_directories(waybill_sources_tests PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")

# The parsers of databases' logs need no server. Their tests are part of this program, since one of their own would
# take as long again to compile.
if(WAYBILL_WITH_LOG AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES)
  target_sources(waybill_sources_tests PRIVATE log_url_test.cpp)
  waybill_sources(waybill_sources_tests log_parsers HOT binlog_parser_test binlog_values_test log_place_test pgoutput_test
    binlog_history_test wal_history_test)
  target_include_directories(waybill_sources_tests PRIVATE "${PROJECT_SOURCE_DIR}/backends/src")
endif()
