# What `relay --listen` and `serve` are made of: HTTP, metrics, health.
if(NOT TARGET waybill_server)
  return()
endif()
waybill_test(http_server QUICK LIBS waybill::server waybill::backends SOURCES
  ../../support/process.cpp
  ../../support/http_client.cpp
  http_server_test.cpp
  metrics_test.cpp
  eviction_test.cpp
  spool_test.cpp
  store_figures_test.cpp
  watch_pages_test.cpp)
