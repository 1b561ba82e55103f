# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(core)
waybill_sources_in(waybill_core src/base error masked_answer memory_budget owner quoting shared_library text_file time
  utf8_converter wording)
waybill_sources_in(waybill_core src/url database_url driver_options options redaction url)
waybill_sources_in(waybill_core src/event endpoint event event_no lifecycle limits long_texts origin published
  retry_policy routing snowflake wait)
waybill_sources_in(waybill_core src/codec binary_body cloudevents codec envelope json json_grammar json_object json_path
  quick_json)
waybill_sources_in(waybill_core src/store ages appender change_log claim_selector clock_watch default_services
  event_repository json_note lease ordered_append partition_lease product_layouts store_logic store_services
  subscription_tables table_model writer_findings)
waybill_sources_in(waybill_core src/flow delivery_policy destination_flow flow_control flow_limits gate gate_rest
  gate_runs outage_note outage_watch rate_limit type_filter)
waybill_sources_in(waybill_core src/relay age_limit batch_sender deliver_batch in_flight lane lane_settlements relay
  pending_settlements relay_routes route_setup silence_timer window window_invariants window_probes)
waybill_sources_in(waybill_core src/runner connection_pool drain_coordinator heartbeat idle_workers relay_presence
  relay_runner runner shared_connections stop_on_signals subscription_runner)
waybill_sources_in(waybill_core src/admin activity cause counts cures destination_problems explain_event failure_groups
  health holdups janitor late_cancel_detector losses manual_change replay route_commands search verdict late_retention
  relay_view stalls subscription_deliveries handover)
waybill_sources_in(waybill_core src/control known_sources operator_command_poller relay_conflicts relay_list
  route_history route_state source_notes standby)
waybill_sources_in(waybill_core src/rules rule_specs ruled_options store_rules)
waybill_sources_in(waybill_core src/service address_check background_maintenance periodic_task
  relay_service route_share shared_destination source_threads status_writer store_plan store_service store_supervisor)
waybill_sources_in(waybill_core src/subscriptions deliveries expiry fan_out fan_out_record history inspection queue
  queue_claims records scans subscription subscription_relay subscriptions transaction worker leases under_way
  filter_index sender_loop workers)
waybill_sources_in(waybill_core src/write_once claims delivery_record new_event_queue settlements shared
  write_once partition_holder late_cancels long_flights)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_sources(waybill_core PRIVATE src/service/subscription_service.cpp)
  target_compile_definitions(waybill_core PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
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
waybill_cold_sources(waybill_core control/ rules/ service/ /ages clock_watch
  activity counts cures explain_event health holdups inspection
  verdict losses manual_change replay delivery_policy janitor memory_budget outage_ gate_runs owner product_layouts retry_policy stop_on_signals table_model text_file
  relay_runner route_setup shared_library wording writer_findings /subscriptions.cpp subscription_runner url/
  /cause failure_groups /search drain_coordinator heartbeat relay_presence /expiry json_note late_cancel_detector route_commands /error /lease change_log
  connection_pool late_retention subscription_deliveries handover age_limit masked_answer relay_view stalls utf8_converter)
waybill_feature_sources(waybill_core testing src/service/stepped_service.cpp)
waybill_lightly_optimised(waybill_core_testing)
waybill_feature_sources(waybill_core process src/process/child_process.cpp src/process/environment.cpp
  src/process/secret_command.cpp src/process/temporary_file.cpp)
waybill_feature_sources(waybill_core secrets src/subscriptions/secrets.cpp)
if(WAYBILL_WITH_RECONCILE)
  waybill_feature_sources(waybill_core reconcile
    src/reconcile/expected.cpp src/reconcile/external_sort.cpp src/reconcile/reconcile.cpp src/reconcile/ways.cpp
    src/admin/purge_aggregate.cpp)
  waybill_lightly_optimised(waybill_core_reconcile)
endif()
