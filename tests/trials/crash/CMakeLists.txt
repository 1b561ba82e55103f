# Real processes, killed, frozen and starved at random moments; then nothing may be missing. Needs root (a small tmpfs
# is mounted to fill a disk).
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE)
  find_package(SQLiteCpp REQUIRED)
  waybill_test(crash QUICK_UNLESS "[slow]" TIMEOUT 300 COST 50
    LIBS waybill::core SQLiteCpp nlohmann_json::nlohmann_json SOURCES
    ../../support/process.cpp
    audit.cpp
    disk_test.cpp
    kill_test.cpp
    reader_test.cpp
    recovery_test.cpp
    scenario.cpp
    shutdown_test.cpp
    site.cpp
    transaction_test.cpp
    transport_kill_test.cpp
    turmoil.cpp)

  # Programs of users, made to be killed.
  foreach(victim IN ITEMS orders handlers)
    add_executable(waybill_crash_${victim} ${victim}.cpp)
    waybill_target(waybill_crash_${victim})
    waybill_test_code(waybill_crash_${victim})
    set_target_properties(waybill_crash_${victim} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
    add_dependencies(waybill_crash_tests waybill_crash_${victim})
  endforeach()
  target_link_libraries(waybill_crash_orders PRIVATE waybill::backends SQLiteCpp)
  target_link_libraries(waybill_crash_handlers PRIVATE waybill::backends waybill::transports)

  add_dependencies(waybill_crash_tests waybill_command)
  target_compile_definitions(waybill_crash_tests PRIVATE
    WAYBILL_COMMAND="$<TARGET_FILE:waybill_command>"
    WAYBILL_CRASH_ORDERS="$<TARGET_FILE:waybill_crash_orders>"
    WAYBILL_CRASH_HANDLERS="$<TARGET_FILE:waybill_crash_handlers>")
  if(WAYBILL_WITH_HTTP)
    target_sources(waybill_crash_tests PRIVATE ../../unit/transports/http_server.cpp)
    target_compile_definitions(waybill_crash_tests PRIVATE WAYBILL_WITH_HTTP=1)
  endif()
  if(WAYBILL_WITH_ZMQ)
    target_compile_definitions(waybill_crash_tests PRIVATE WAYBILL_WITH_ZMQ=1)
  endif()
  if(WAYBILL_WITH_MYSQL)
    target_sources(waybill_crash_tests PRIVATE
      ../../stores/mysql/private_server.cpp
      ../../support/mysql_server.cpp
      ../../support/plain_client.cpp
      mysql_kill_test.cpp)
    target_link_libraries(waybill_crash_tests PRIVATE waybill::backends)
    target_compile_definitions(waybill_crash_tests PRIVATE
      WAYBILL_MYSQL_SERVER_SCRIPT="${PROJECT_SOURCE_DIR}/tools/mysql-server")
  endif()
endif()
