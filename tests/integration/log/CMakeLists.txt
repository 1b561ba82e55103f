# Sources that follow a database's log, through the command. Each test has a server of its own, since the shared ones
# write no such log. With the system's Python, for which psycopg2 and PyMySQL are installed.
if(NOT (WAYBILL_WITH_LOG AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP))
  return()
endif()

function(waybill_log_test name kind)
  add_test(NAME log.${name}.${kind} COMMAND /usr/bin/python3 -B ${ARGN})
  set_tests_properties(log.${name}.${kind} PROPERTIES TIMEOUT 900 COST 60
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>;WAYBILL_TEST_DATABASE=${kind}")
  if(kind STREQUAL "mysql9")
    set_property(TEST log.${name}.${kind} APPEND PROPERTY LABELS mysql9)
  endif()
endfunction()

# The arguments are modules of this folder, or their classes or cases.
function(waybill_log_cases name kind)
  list(TRANSFORM ARGN PREPEND tests.integration.log. OUTPUT_VARIABLE cases)
  waybill_log_test(${name} ${kind} -m unittest ${cases})
endfunction()

foreach(kind postgres mariadb mysql9)
  set(own binlog)
  if(kind STREQUAL "postgres")
    set(own slot)
  endif()
  foreach(name contract creation health login mapping order position relations rows standby stream ${own})
    waybill_log_test(${name} ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  endforeach()
endforeach()

# The quick tests are cheap cases of those files, which share one server of each kind.
function(waybill_quick_log_test kind)
  waybill_log_cases(quick ${kind}
    contract_test.Source.test_run_that_ends_within_a_transaction_is_continued_there
    mapping_test.Mapping.test_paths_constants_filter_status_and_a_key_of_two_columns
    members_test.Members.test_copied_and_moved_rows_are_not_sent_and_the_other_tables_go_on
    rows_test.Rows.test_only_a_delete_cancels_and_not_a_partition_that_is_dropped_or_emptied
    ${ARGN})
  # With a WORKING_DIRECTORY instead, ctest would not give the test its folder's label.
  waybill_quick(log.quick.${kind})
endfunction()
waybill_quick_log_test(postgres
  contract_test.Source.test_committed_inserts_come_in_commit_order_even_if_deleted
  slot_test.Slot.test_slot_that_is_gone_is_a_loss_and_the_table_is_read_again
  slot_test.Slot.test_slot_that_another_program_holds_is_no_standby
  relations_test.Attached.test_rows_of_an_attached_table_wait_for_an_answer_and_are_then_sent_once
  relations_test.Children.test_other_tables_and_other_changes_stop_nothing)
waybill_quick_log_test(mariadb
  binlog_test.Binlog.test_purged_log_is_a_loss_and_what_is_left_is_read
  binlog_test.Binlog.test_statement_is_read_in_its_own_sql_mode
  scope_test.Floor.test_gap_that_cannot_be_told_from_history_stops_the_source_and_both_cures_work
  relations_test.Binlog.test_rows_that_are_exchanged_into_a_partition_are_reported_and_a_seek_sends_them
  mapping_test.Mapping.test_waybills_own_table)

foreach(kind postgres mariadb mysql9)
  waybill_log_cases(shards ${kind} scope_test identity_test members_test)
endforeach()

if(WAYBILL_WITH_ZMQ)
  foreach(kind postgres mariadb mysql9)
    waybill_log_test(accounting ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/accounting_test.py)
  endforeach()
endif()

waybill_log_test(trial mysql9 ${CMAKE_CURRENT_SOURCE_DIR}/trial.py mysql9 --events 6000 --relay-kills 3 --server-kills 1
  --seed 1)

# `tools/dev/trial admin` runs all steps on all servers.
function(waybill_admin_test kind steps)
  waybill_log_test(admin ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/admin/trial.py --jobs 3 --only ${kind},${steps})
endfunction()
waybill_admin_test(postgres failover,restore-from-disk,slot-made-anew,publication-made-anew,lost-store,pooled-url)
waybill_admin_test(mariadb switchover,restore-from-disk,two-relays)
waybill_admin_test(mysql9 gtids-turned-on-by-a-restart,replica-with-a-purged-transaction-of-its-own)
