find_package(PkgConfig REQUIRED)
pkg_check_modules(WAYBILL_MICROHTTPD REQUIRED IMPORTED_TARGET libmicrohttpd>=0.9.70)

find_package(OpenSSL REQUIRED)

add_library(waybill_server STATIC
  access.cpp
  http_server.cpp
  prometheus.cpp
  repeater.cpp
  seats.cpp
  service_manager.cpp
  sockets.cpp
  spool.cpp
  store_figures.cpp
  timeline.cpp
  traffic.cpp
  usher.cpp
  watch_pages.cpp
  workers.cpp)
add_library(waybill::server ALIAS waybill_server)
waybill_target(waybill_server)
# Included as "server/http_server.hpp".
target_include_directories(waybill_server PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}/..")
target_link_libraries(waybill_server PUBLIC waybill::core PRIVATE
  PkgConfig::WAYBILL_MICROHTTPD OpenSSL::Crypto nlohmann_json::nlohmann_json Threads::Threads)
