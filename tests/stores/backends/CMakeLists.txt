# The SQLite store beyond the contract suite: files, schema versions, disks, other processes.
if(NOT WAYBILL_WITH_SQLITE)
  return()
endif()
find_package(SQLiteCpp REQUIRED)

# What the tests run in processes of their own.
add_executable(waybill_backends_helper helper.cpp)
waybill_target(waybill_backends_helper)
waybill_test_code(waybill_backends_helper)
set_target_properties(waybill_backends_helper PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
target_link_libraries(waybill_backends_helper PRIVATE waybill::backends SQLiteCpp)

waybill_test(backends QUICK_UNLESS "[slow]" LIBS waybill::backends waybill::sql SQLiteCpp waybill_virtual_time SOURCES
  access_test.cpp
  batch_insert_test.cpp
  bounded_test.cpp
  checkpoint_test.cpp
  column_types_test.cpp
  concurrency_test.cpp
  cursor_test.cpp
  damage_test.cpp
  diagnose_test.cpp
  drop_order_test.cpp
  fault_vfs.cpp
  file_format_test.cpp
  foreign_key_test.cpp
  full_disk_test.cpp
  ground_test.cpp
  inbox_guard_test.cpp
  inbox_test.cpp
  io_fault_test.cpp
  link_test.cpp
  list_test.cpp
  lock_test.cpp
  losses_test.cpp
  ordered_claim_test.cpp
  ordered_world.cpp
  outbox_test.cpp
  page_cache_test.cpp
  power_test.cpp
  profile_test.cpp
  random_calls.cpp
  random_damage_test.cpp
  reserve_test.cpp
  reused_id_test.cpp
  rollup_test.cpp
  rules_test.cpp
  salvage_fixture.cpp
  salvage_test.cpp
  salvage_trial_test.cpp
  schema_test.cpp
  seed_queries_test.cpp
  sharing_test.cpp
  sqlite_fixture.cpp
  statement_trace.cpp
  statements_test.cpp
  time_zone_test.cpp
  wakeup_process_test.cpp
  write_cache.cpp
  application_file.cpp
  application_file_test.cpp
  deletion_test.cpp
  page_check_test.cpp
  batched_io_test.cpp
  checked_event_test.cpp
  mixed_delays_test.cpp
  room_test.cpp
  large_table_test.cpp
  reserve_use_test.cpp
  ../../support/process.cpp
  ../../support/sql_texts.cpp
  ../../support/store_tour.cpp)
add_dependencies(waybill_backends_tests waybill_backends_helper)
target_compile_definitions(waybill_backends_tests PRIVATE
  WAYBILL_BACKENDS_HELPER="$<TARGET_FILE:waybill_backends_helper>")
