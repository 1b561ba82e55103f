# One suite for IEventRepository, run over every store of this build, and the differential test between them.
waybill_test(contract LIBS waybill::backends nlohmann_json::nlohmann_json SOURCES
  ages_test.cpp
  append_test.cpp
  buffer_test.cpp
  byte_bounds_test.cpp
  claim_test.cpp
  clock_test.cpp
  contract_fixture.cpp
  describe.cpp
  differential_test.cpp
  endpoint_limits_test.cpp
  fairness_test.cpp
  fencing_test.cpp
  janitor_test.cpp
  large_test.cpp
  lease_test.cpp
  ordering_test.cpp
  origin_model_test.cpp
  outage_test.cpp
  partition_test.cpp
  published_test.cpp
  query_test.cpp
  random_commands.cpp
  registry_test.cpp
  rescan_test.cpp
  rollup_test.cpp
  scan_test.cpp
  settle_test.cpp
  shares_test.cpp
  stats_test.cpp
  store_under_test.cpp
  subscription_attempts_test.cpp
  subscription_history_test.cpp
  subscription_rules_test.cpp
  subscription_test.cpp
  twins.cpp
  upkeep_test.cpp
  wakeup_test.cpp
  write_once_test.cpp)
if(WAYBILL_WITH_SQLITE)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_SQLITE=1)
endif()
if(WAYBILL_WITH_MYSQL)
  target_sources(waybill_contract_tests PRIVATE ../support/mysql_server.cpp ../support/plain_client.cpp)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_MYSQL=1)
endif()
if(WAYBILL_WITH_POSTGRES)
  target_sources(waybill_contract_tests PRIVATE ../support/postgres_server.cpp)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_POSTGRES=1)
endif()
