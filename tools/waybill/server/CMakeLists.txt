add_library(waybill_server STATIC
  ../metrics/prometheus.cpp
  ../metrics/service_metrics.cpp
  ../metrics/store_figures.cpp
  ../metrics/subscription_figures.cpp
  ../metrics/timeline.cpp
  listen_address.cpp
  service_manager.cpp)
add_library(waybill::server ALIAS waybill_server)
waybill_target(waybill_server)
waybill_lightly_optimised(waybill_server)
# Included as "server/http_server.hpp".
target_include_directories(waybill_server PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}/..")
target_link_libraries(waybill_server PUBLIC waybill::core PRIVATE nlohmann_json::nlohmann_json Threads::Threads)

if(WAYBILL_WITH_SERVE)
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(WAYBILL_MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd>=0.9.70)
  find_package(CURL 7.87 REQUIRED)
  find_package(OpenSSL REQUIRED)
  target_sources(waybill_server PRIVATE
    ../metrics/traffic.cpp
    ../metrics/watch_pages.cpp
    access.cpp
    connection_limiter.cpp
    peer_user.cpp
    eviction.cpp
    http_get.cpp
    http_server.cpp
    sockets.cpp
    spool.cpp
    workers.cpp)
  target_link_libraries(waybill_server PRIVATE PkgConfig::WAYBILL_MICROHTTPD CURL::libcurl OpenSSL::Crypto)
endif()
