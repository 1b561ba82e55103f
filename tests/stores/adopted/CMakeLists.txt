# A user's own outbox table, on every database of this build: what the contract suite over such a table does not say.
if(NOT (WAYBILL_WITH_SQLITE AND TARGET waybill_command))
  return()
endif()
find_package(SQLiteCpp REQUIRED)

function(waybill_adopted_test name)
  set(target waybill_${name}_tests)
  waybill_test(${name} LIBS waybill::core waybill::backends SQLiteCpp nlohmann_json::nlohmann_json SOURCES
    ../../support/process.cpp shop.cpp tables.cpp ${ARGN})
  target_compile_definitions(${target} PRIVATE WAYBILL_COMMAND="$<TARGET_FILE:waybill_command>")
  add_dependencies(${target} waybill_command)
  if(WAYBILL_WITH_MYSQL)
    target_sources(${target} PRIVATE ../../support/mysql_server.cpp ../../support/plain_client.cpp)
    target_compile_definitions(${target} PRIVATE WAYBILL_WITH_MYSQL=1)
  endif()
  if(WAYBILL_WITH_POSTGRES)
    target_sources(${target} PRIVATE ../../support/postgres_server.cpp)
    target_compile_definitions(${target} PRIVATE WAYBILL_WITH_POSTGRES=1)
  endif()
endfunction()

waybill_adopted_test(adopted
  bad_rows_test.cpp
  by_hand_test.cpp
  copies_test.cpp
  delivery_test.cpp
  identity_test.cpp
  migration_test.cpp
  scheduled_test.cpp
  shapes_test.cpp
  startup_test.cpp
  subscription_test.cpp
  table_life_test.cpp
  upkeep_test.cpp)
# No case of this program is quick, so `tools/test` need not compile it.
waybill_adopted_test(adopted_long
  ../../trials/crash/audit.cpp
  awake_test.cpp
  cli_test.cpp
  kill_test.cpp
  million_test.cpp
  seed_tables_test.cpp
  subscription_sql_test.cpp
  work_test.cpp)

# Above, a case runs on all its databases in turn. As a quick test it runs on the first of them only, which is SQLite
# unless the case is for servers, and on a server that it has as a tag.
if(WAYBILL_WITH_MYSQL)
  waybill_cases(adopted QUICK SPEC "~[slow]" DATABASE first)
  waybill_cases(adopted QUICK SPEC "[mariadb]" DATABASE mariadb)
endif()
if(WAYBILL_WITH_POSTGRES)
  waybill_cases(adopted QUICK SPEC "[postgres]" DATABASE postgres)
  add_test(NAME adopted.postgres_tables COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/postgres_tables_test.py)
  set_tests_properties(adopted.postgres_tables PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900)
endif()
