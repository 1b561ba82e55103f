# The command as a process. Every test has a folder of its own.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE)
  find_package(SQLiteCpp REQUIRED)
  waybill_test(cli QUICK_UNLESS "[slow]"
    LIBS waybill::core waybill::backends SQLiteCpp nlohmann_json::nlohmann_json SOURCES
    ../../support/process.cpp
    check_test.cpp
    cli_fixture.cpp
    config_test.cpp
    end_to_end_test.cpp
    list_test.cpp
    manual_test.cpp
    put_test.cpp
    relay_test.cpp
    retry_test.cpp
    route_options_test.cpp
    route_test.cpp
    rollup_test.cpp
    show_test.cpp
    stats_test.cpp
    store_test.cpp
    upkeep_test.cpp
    usage_test.cpp)
  if(WAYBILL_WITH_ZMQ)
    target_sources(waybill_cli_tests PRIVATE zmq_test.cpp)
  endif()
  target_compile_definitions(waybill_cli_tests PRIVATE WAYBILL_COMMAND="$<TARGET_FILE:waybill_command>")
  add_dependencies(waybill_cli_tests waybill_command)
endif()
