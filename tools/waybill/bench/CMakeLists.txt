add_library(waybill_bench STATIC
  bench.cpp
  comparison.cpp
  drain.cpp
  interrupt.cpp
  loop.cpp
  measures/throughput.cpp
  process.cpp
  report.cpp
  samples.cpp
  server.cpp
  workspace.cpp)
add_library(waybill::bench ALIAS waybill_bench)
waybill_target(waybill_bench)
waybill_quick_to_build(waybill_bench)
waybill_lightly_optimised(waybill_bench)
# Included as "bench/bench.hpp".
target_include_directories(waybill_bench PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}/.." PRIVATE "${CMAKE_CURRENT_SOURCE_DIR}")
target_link_libraries(waybill_bench PUBLIC waybill::core waybill::backends PRIVATE nlohmann_json::nlohmann_json)

if(WAYBILL_WITH_HTTP)
  find_package(CURL REQUIRED)
  target_sources(waybill_bench PRIVATE loopback.cpp measures/http.cpp)
  target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_HTTP=1)
  target_link_libraries(waybill_bench PRIVATE waybill::transports CURL::libcurl)
endif()
if(WAYBILL_WITH_HTTP AND (WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES))
  target_sources(waybill_bench PRIVATE customer_servers.cpp measures/customers.cpp)
endif()
if(WAYBILL_WITH_POSTGRES)
  target_sources(waybill_bench PRIVATE baselines/postgres_server.cpp)
  target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_POSTGRES=1)
endif()
if(WAYBILL_WITH_MYSQL)
  target_sources(waybill_bench PRIVATE
    baselines/mysql_client.cpp
    baselines/mysql_server.cpp
    baselines/naive_mysql.cpp)
  target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_MYSQL=1)
endif()
if(WAYBILL_WITH_SQLITE)
  # The hand-written loop is what it is compared with, so it uses the C API.
  find_package(SQLite3 REQUIRED)
  target_sources(waybill_bench PRIVATE
    measures/fixture.cpp
    measures/brokers.cpp
    measures/steady.cpp
    measures/wear.cpp
    measures/wire.cpp
    baselines/naive.cpp
    baselines/plain_sql.cpp
    tcp_meter.cpp)
  # Its linux/tcp.h defines what netinet/tcp.h does too.
  set_source_files_properties(tcp_meter.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_SQLITE=1)
  target_link_libraries(waybill_bench PRIVATE SQLite::SQLite3 waybill::transports)
  if(WAYBILL_WITH_HTTP AND WAYBILL_WITH_SERVE)
    target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_SERVE=1)
    target_sources(waybill_bench PRIVATE measures/calls.cpp measures/trouble.cpp)
    target_link_libraries(waybill_bench PRIVATE waybill::server)
  endif()
  if(WAYBILL_WITH_ZMQ)
    target_sources(waybill_bench PRIVATE measures/zmq.cpp)
    target_compile_definitions(waybill_bench PRIVATE WAYBILL_WITH_ZMQ=1)
  endif()
endif()
