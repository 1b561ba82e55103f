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

foreach(kind postgres mariadb mysql9)
  set(own binlog)
  if(kind STREQUAL "postgres")
    set(own slot)
  endif()
  foreach(name contract creation health login mapping position relations rows standby ${own})
    waybill_log_test(${name} ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  endforeach()
endforeach()

# The quick tests are cheap cases of those files, which share one server of each kind.
function(waybill_quick_log_test kind)
  waybill_log_test(quick ${kind} -m unittest
    contract_test.Source.test_first_read_that_is_interrupted_goes_on_in_the_next_run
    contract_test.Source.test_place_is_kept_from_the_first_contact
    contract_test.Source.test_run_that_ends_within_a_transaction_is_continued_there
    mapping_test.Mapping.test_columns_that_are_added_retyped_and_dropped_while_the_source_is_away
    mapping_test.Mapping.test_key_that_comes_again_after_truncate_is_another_event
    mapping_test.Mapping.test_paths_constants_filter_status_and_a_key_of_two_columns
    position_test.Position.test_another_store_is_refused_until_it_adopts_the_log
    rows_test.Rows.test_a_locked_row_holds_up_no_other_and_is_deleted_by_the_next_run
    rows_test.Rows.test_delayed_row_that_changes_while_no_relay_runs
    rows_test.Rows.test_straight_through_a_row_is_deleted_but_no_later_row_with_its_key
    ${ARGN})
  # With a WORKING_DIRECTORY instead, ctest would not give the test its folder's label.
  set_property(TEST log.quick.${kind} APPEND PROPERTY ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR})
  waybill_quick(log.quick.${kind})
endfunction()
waybill_quick_log_test(postgres
  contract_test.Source.test_committed_inserts_come_in_commit_order_even_if_deleted
  contract_test.Source.test_row_that_gives_no_event_is_kept_dead_and_can_be_read_again
  mapping_test.Mapping.test_debeziums_table_with_long_texts_bytes_and_a_numeric_key
  mapping_test.Mapping.test_times_of_each_kind_and_a_time_as_status
  mapping_test.Mapping.test_version_that_is_no_whole_number_makes_a_dead_event
  position_test.Position.test_a_file_that_holds_no_position_is_neither_replaced_nor_removed
  relations_test.Children.test_partition_that_came_and_went_unseen_stops_the_source_until_it_is_told
  relations_test.Children.test_partitions_count_at_any_depth_and_in_any_order_of_columns
  rows_test.Rows.test_straight_through_a_dead_event_and_a_row_without_one_keep_only_their_rows
  slot_test.Slot.test_lock_of_a_reader_that_is_ending_is_awaited
  slot_test.Slot.test_removing_the_source_leaves_nothing
  slot_test.Slot.test_removing_the_source_leaves_what_others_have_made_under_its_names
  slot_test.Slot.test_slot_that_is_gone_is_a_loss_and_the_table_is_read_again
  slot_test.Slot.test_store_that_is_restored_behind_its_slot_is_a_loss)
waybill_quick_log_test(mariadb
  binlog_test.Binlog.test_columns_that_were_only_appended_need_no_names_and_a_swapped_table_is_followed
  binlog_test.Binlog.test_names_in_the_log_serve_any_number_of_alters
  binlog_test.Binlog.test_old_rows_keep_their_character_set_and_hidden_columns_are_passed_over
  binlog_test.Binlog.test_purged_log_is_a_loss_and_what_is_left_is_read
  binlog_test.Binlog.test_rows_that_the_log_lacks_are_a_loss_or_dead
  binlog_test.Binlog.test_source_that_is_two_alters_behind_asks_for_the_columns_instead_of_guessing
  mapping_test.Mapping.test_waybills_own_table)

foreach(kind postgres mariadb mysql9)
  waybill_log_test(shards ${kind} -m unittest scope_test identity_test)
  set_property(TEST log.shards.${kind} APPEND PROPERTY ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR})
endforeach()
waybill_quick(log.shards.postgres)
waybill_quick(log.shards.mariadb)

if(WAYBILL_WITH_ZMQ)
  foreach(kind postgres mariadb mysql9)
    waybill_log_test(accounting ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/accounting_test.py)
  endforeach()
  waybill_quick(log.accounting.postgres)
  waybill_quick(log.accounting.mariadb)
endif()

waybill_log_test(trial mysql9 ${CMAKE_CURRENT_SOURCE_DIR}/trial.py mysql9 --events 6000 --relay-kills 3 --server-kills 1
  --seed 1)

# `tools/trial admin` runs all steps on all servers.
function(waybill_admin_test kind steps)
  waybill_log_test(admin ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/admin/trial.py --jobs 3 --only ${kind},${steps})
endfunction()
waybill_admin_test(postgres failover,restore-from-disk,slot-made-anew,publication-made-anew,lost-store,pooled-url)
waybill_admin_test(mariadb switchover,restore-from-disk,two-relays)
waybill_admin_test(mysql9 gtids-turned-on-by-a-restart,replica-with-a-purged-transaction-of-its-own)
