# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(core)
waybill_sources_in(waybill_core src appender change_log delivery_policy endpoint error event event_no
  janitor lifecycle limits long_texts memory_budget options origin owner product_layouts
  published quoting redaction retry_policy routing shared_library snowflake subscription_tables table_model text_file
  time url wait wording writer_findings)
waybill_sources_in(waybill_core src/store ages claim_selector clock_watch default_services event_repository store_logic
  store_services)
waybill_sources_in(waybill_core src/driver_urls database_url driver_options)
waybill_sources_in(waybill_core src/codec binary_body cloudevents codec envelope json json_grammar json_object json_path
  quick_json)
waybill_sources_in(waybill_core src/relay age_limit batch_sender death_runs deliver_batch destination_flow dispatcher
  flow_control flow_limits gate lease outage_note outage_watch outcome_settler partition_lease rate_limit relay
  route_window throttle type_filter window window_invariants)
waybill_sources_in(waybill_core src/runner drain_coordinator heartbeat idle_workers predecessors relay_runner
  runner_registration
  stop_on_signals subscription_runner connection_pool shared_connections)
waybill_sources_in(waybill_core src/admin activity cause counts cures destination_problems explain_event failure_groups
  health holdups losses manual_change search verdict late_retention subscription_deliveries handover)
waybill_sources_in(waybill_core src/control json_note known_sources relay_list route_commands route_history route_state
  source_notes late_cancel_detector)
waybill_sources_in(waybill_core src/rules rule_specs ruled_options store_rules)
waybill_sources_in(waybill_core src/service address_check background_maintenance periodic_task
  relay_service route_share shared_destination source_threads status_writer store_plan store_service store_supervisor)
waybill_sources_in(waybill_core src/subscriptions deliveries expiry fan_out fan_out_record history inspection queue
  queue_claims records scans subscription subscription_relay subscriptions transaction worker leases under_way
  filter_index sender_loop workers)
waybill_sources_in(waybill_core src/write_once claims delivery_record new_event_queue settlements shared unwritten_rows
  write_once late_cancels long_flights)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_sources(waybill_core PRIVATE src/service/subscription_service.cpp)
  target_compile_definitions(waybill_core PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()
target_include_directories(waybill_core PRIVATE src)
target_link_libraries(waybill_core PUBLIC Threads::Threads
  PRIVATE nlohmann_json::nlohmann_json simdjson::simdjson ${CMAKE_DL_LIBS})
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
  # Files over 2 GB, times after 2038. PUBLIC: the linker keeps one copy of the standard library's inline functions,
  # some of which take a timespec.
  target_compile_definitions(waybill_core PUBLIC _FILE_OFFSET_BITS=64 _TIME_BITS=64)
endif()
waybill_cold_sources(waybill_core control/ rules/ service/ /ages clock_watch
  activity counts cures explain_event health holdups inspection
  verdict losses manual_change delivery_policy janitor memory_budget options outage_ owner product_layouts redaction retry_policy stop_on_signals table_model text_file
  runner_registration shared_library wording writer_findings /subscriptions.cpp subscription_runner driver_urls/
  /cause failure_groups /search drain_coordinator heartbeat predecessors /expiry /url /error /lease change_log
  connection_pool late_retention subscription_deliveries handover age_limit)
waybill_feature_sources(waybill_core testing src/service/stepped_service.cpp)
waybill_lightly_optimised(waybill_core_testing)
waybill_feature_sources(waybill_core process src/process/child_process.cpp src/process/secret_command.cpp
  src/process/temporary_file.cpp)
waybill_feature_sources(waybill_core secrets src/subscriptions/secrets.cpp)
if(WAYBILL_WITH_RECONCILE)
  waybill_feature_sources(waybill_core reconcile
    src/reconcile/expected.cpp src/reconcile/external_sort.cpp src/reconcile/reconcile.cpp src/reconcile/ways.cpp)
  waybill_lightly_optimised(waybill_core_reconcile)
endif()
