# One suite for IEventRepository, run over every store of this build, and the differential test between them.
waybill_test_program(contract LIBS waybill::backends waybill_manual_store nlohmann_json::nlohmann_json waybill_virtual_time SOURCES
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
  follower_probe_test.cpp
  janitor_test.cpp
  large_test.cpp
  late_commit_test.cpp
  lease_test.cpp
  max_age_test.cpp
  memory_inbox_test.cpp
  ordering_test.cpp
  origin_model_test.cpp
  outage_test.cpp
  partition_test.cpp
  probes_test.cpp
  public_contract_test.cpp
  published_test.cpp
  query_test.cpp
  random_commands.cpp
  registry_test.cpp
  rescan_test.cpp
  rollup_test.cpp
  rounds_test.cpp
  scan_test.cpp
  scheduled_order_test.cpp
  scheduled_test.cpp
  settle_test.cpp
  shares_test.cpp
  stats_test.cpp
  store_under_test.cpp
  subscription_attempts_test.cpp
  subscription_history_test.cpp
  subscription_lifecycle_test.cpp
  subscription_rules_test.cpp
  subscription_test.cpp
  twins.cpp
  upkeep_test.cpp
  views_test.cpp
  wakeup_test.cpp
  write_once_test.cpp)
target_include_directories(waybill_contract_tests PRIVATE "${PROJECT_SOURCE_DIR}/core/src")
if(WAYBILL_WITH_RECONCILE)
  target_sources(waybill_contract_tests PRIVATE erasure_test.cpp)
endif()

# Each case is a test for each database. The tag [local] keeps it from the servers, and [once] means that it chooses no
# store. Cases with [built-in] need subscriptions, write-once, an archive, limits, kept daily counts or a
# history of attempts, so they leave out the example store of the manual.
# The cases of size are quick in memory only. On a server, a quick case leaves out the user's own table, which
# would double its cost; the differential test still compares that one with memory.
waybill_cases(contract QUICK SPEC "[once]")
waybill_cases(contract QUICK SPEC "~[once]" DATABASE memory)
waybill_cases(contract QUICK SPEC "~[once]~[built-in]" DATABASE manual)
if(WAYBILL_WITH_SQLITE)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_SQLITE=1)
  waybill_cases(contract QUICK SPEC "~[once]~[large]" DATABASE sqlite)
  waybill_cases(contract SPEC "~[once][large]" DATABASE sqlite)
endif()
set(on_servers "~[once]~[local]")
if(WAYBILL_WITH_MYSQL)
  target_sources(waybill_contract_tests PRIVATE ../../support/mysql_server.cpp ../../support/plain_client.cpp)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_MYSQL=1)
  waybill_cases(contract QUICK SPEC "${on_servers}~[large]" DATABASE mariadb_outbox)
  waybill_cases(contract SPEC "${on_servers}" DATABASE mariadb)
  waybill_cases(contract SPEC "${on_servers}" DATABASE mysql9)
endif()
if(WAYBILL_WITH_POSTGRES)
  target_sources(waybill_contract_tests PRIVATE ../../support/postgres_server.cpp)
  target_compile_definitions(waybill_contract_tests PRIVATE WAYBILL_WITH_POSTGRES=1)
  waybill_cases(contract QUICK SPEC "${on_servers}~[large]" DATABASE postgres_outbox)
  waybill_cases(contract SPEC "${on_servers}" DATABASE postgres)
endif()
