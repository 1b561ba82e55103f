# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(core)
waybill_sources(waybill_core src/base
  HOT quoting sorting time
  COLD error memory_budget owner periodic_task shared_library text_file utf8_converter wording)
waybill_sources(waybill_core src/base/url COLD database_url driver_options options redaction url)
waybill_sources(waybill_core src/engine/event
  HOT endpoint event event_no lifecycle limits long_texts origin published routing snowflake wait
  COLD aggregate_order retry_policy)
waybill_sources(waybill_core src/engine/codec
  HOT binary_body cloudevents codec envelope json json_grammar json_object json_path quick_json
  COLD masked_answer)
waybill_sources(waybill_core src/engine/store
  HOT appender claim_selector default_services event_repository marks ordered_append partition_lease store_logic
    store_services subscription_tables
  COLD ages change_log clock_watch due_times json_note lease product_layouts table_model writer_findings)
waybill_sources(waybill_core src/engine/rules COLD rule_specs ruled_options store_rules)
waybill_sources(waybill_core src/engine/flow
  HOT destination_flow flow_control flow_limits gate rate_limit type_filter
  COLD delivery_policy outage_note outage_watch)
waybill_sources(waybill_core src/engine/relay
  HOT batch_sender deliver_batch in_flight lane pending_settlements relay silence_timer window
  COLD age_limit route_setup)
waybill_sources(waybill_core src/engine/write_once
  HOT connection delivery_record late_cancels new_event_queue partition_holder shared write_once)
waybill_sources(waybill_core src/engine/control
  COLD known_sources operator_command_poller relay_conflicts relay_list route_history route_state source_notes standby)
waybill_sources(waybill_core src/engine/runner
  HOT idle_workers runner shared_connections
  COLD connection_pool drain_coordinator heartbeat relay_presence relay_runner stop_on_signals)
waybill_sources(waybill_core src/features/health
  HOT destination_problems
  COLD activity cause counts cures explain_event handover health holdups losses relay_view verdict)
waybill_sources(waybill_core src/features/admin
  COLD failure_groups late_cancel_detector manual_change route_commands search)
waybill_sources(waybill_core src/features/retention COLD background_maintenance janitor late_retention)
waybill_sources(waybill_core src/service
  COLD address_check relay_service route_share shared_destination source_threads status_writer store_plan store_service
    store_supervisor)
if(WAYBILL_WITH_SUBSCRIPTIONS OR WAYBILL_BUILD_TESTS)  # The contract of stores includes them.
  waybill_sources(waybill_core src/features/subscriptions
    HOT deliveries fan_out fan_out_record filter_index history queue records scans sender_loop subscription
      subscription_relay transaction under_way worker workers
    COLD commands expiry inspection leases replay scheduled_deliveries secrets subscription_deliveries
      subscription_runner subscription_service subscriptions)
else()
  waybill_sources(waybill_core src/features/subscriptions COLD filter_index left_out subscription)
endif()
if(NOT WAYBILL_WITH_MYSQL AND NOT WAYBILL_WITH_POSTGRES)
  target_compile_definitions(waybill_core PRIVATE WAYBILL_WITHOUT_SERVER_STORES=1)
endif()
target_include_directories(waybill_core PRIVATE src)
target_link_libraries(waybill_core PUBLIC Threads::Threads
  PRIVATE nlohmann_json::nlohmann_json simdjson::simdjson ${CMAKE_DL_LIBS})
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
  # Files over 2 GB, times after 2038. PUBLIC: the linker keeps one copy of the standard library's inline functions,
  # some of which take a timespec.
  target_compile_definitions(waybill_core PUBLIC _FILE_OFFSET_BITS=64 _TIME_BITS=64)
endif()
waybill_split_hot_and_cold(waybill_core)
waybill_own_unit(waybill_core process src/base/process child_process environment secret_command temporary_file)
waybill_own_unit(waybill_core testing src/service stepped_service)
waybill_lightly_optimised(waybill_core_testing)
if(WAYBILL_WITH_RECONCILE)
  waybill_own_unit(waybill_core reconcile src/features/reconcile expected external_sort purge_aggregate reconcile ways)
  waybill_lightly_optimised(waybill_core_reconcile)
endif()
