# Sources with a scripted broker and a SQLite store, so that their rare paths are tested without a server.
if(NOT (TARGET waybill_sources AND WAYBILL_WITH_SQLITE))
  return()
endif()
find_package(ZLIB REQUIRED)

# The program defines the functions of this file itself, so it must be an object of its own also in a build without
# brokers.
set_source_files_properties(${PROJECT_SOURCE_DIR}/transports/src/broker/catalog.cpp TARGET_DIRECTORY waybill_transports
  PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

waybill_test(sources LIBS waybill::sources waybill::backends ZLIB::ZLIB SOURCES
  broker_test.cpp
  health_test.cpp
  inbox_test.cpp
  reading_test.cpp
  reread_test.cpp
  scripted_source.cpp
  store_test.cpp
  ../support/process.cpp)
