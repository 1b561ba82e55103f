# Sources with a scripted broker and a SQLite store, so that their rare paths are tested without a server.
if(NOT (TARGET waybill_sources AND WAYBILL_WITH_SQLITE))
  return()
endif()
find_package(ZLIB REQUIRED)

# The program defines the functions of broker/catalog.cpp itself, which is an object of its own in the library.
waybill_test(sources QUICK LIBS waybill::sources waybill::backends ZLIB::ZLIB SOURCES
  broker_test.cpp
  health_test.cpp
  inbox_test.cpp
  log_test.cpp
  reading_test.cpp
  reread_test.cpp
  scripted_source.cpp
  store_test.cpp
  ../support/process.cpp)
