# The MySQL store beyond the contract suite: servers that die, refuse, lie still; other people's SQL.
if(NOT (WAYBILL_WITH_MYSQL AND TARGET waybill_command))
  return()
endif()
waybill_test(mysql TIMEOUT 300 LIBS waybill::backends waybill::sql SOURCES
  archive_race_test.cpp
  clock_step_test.cpp
  collision_test.cpp
  command_test.cpp
  daylight_saving_test.cpp
  doctor_test.cpp
  failover_test.cpp
  idle_test.cpp
  ids_test.cpp
  list_test.cpp
  locked_row_test.cpp
  lost_commit_test.cpp
  mysql_fixture.cpp
  other_sessions_test.cpp
  outbox_changes_test.cpp
  outbox_test.cpp
  outage_test.cpp
  packet_test.cpp
  private_server.cpp
  proxy.cpp
  reconnect_test.cpp
  recovery_test.cpp
  quiet_test.cpp
  refusal_test.cpp
  relay_test.cpp
  rights_test.cpp
  rollup_test.cpp
  schema_test.cpp
  session_test.cpp
  settings_test.cpp
  statement_trace.cpp
  statements_test.cpp
  tls_test.cpp
  seed_plan_test.cpp
  seed_schema_test.cpp
  seed_table.cpp
  seed_test.cpp
  two_relays_test.cpp
  watch_test.cpp
  ../../support/http_client.cpp
  ../../support/mysql_server.cpp
  ../../support/plain_client.cpp
  ../../support/process.cpp
  ../../support/sql_texts.cpp
  ../../support/store_tour.cpp)
if(WAYBILL_WITH_MQTT)
  target_sources(waybill_mysql_tests PRIVATE consume_test.cpp)
endif()
target_compile_definitions(waybill_mysql_tests PRIVATE
  WAYBILL_COMMAND="$<TARGET_FILE:waybill_command>"
  WAYBILL_MYSQL_SERVER_SCRIPT="${PROJECT_SOURCE_DIR}/tools/mysql-server")
add_dependencies(waybill_mysql_tests waybill_command)
