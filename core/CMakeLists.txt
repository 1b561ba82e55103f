# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(core SOURCES
  src/appender.cpp
  src/batch_scheduler.cpp
  src/binary_body.cpp
  src/blame.cpp
  src/breaker.cpp
  src/cloudevents.cpp
  src/codec.cpp
  src/database_url.cpp
  src/death_runs.cpp
  src/delivery_policy.cpp
  src/dispatcher.cpp
  src/endpoint.cpp
  src/endpoint_breakers.cpp
  src/envelope.cpp
  src/error.cpp
  src/event.cpp
  src/event_repository.cpp
  src/gate.cpp
  src/janitor.cpp
  src/json.cpp
  src/json_grammar.cpp
  src/json_object.cpp
  src/json_path.cpp
  src/lease.cpp
  src/lifecycle.cpp
  src/limits.cpp
  src/memory_budget.cpp
  src/notes.cpp
  src/options.cpp
  src/origin.cpp
  src/outage_note.cpp
  src/outage_watch.cpp
  src/owner.cpp
  src/partition_lease.cpp
  src/product_layouts.cpp
  src/published.cpp
  src/quick_json.cpp
  src/quoting.cpp
  src/rate_limit.cpp
  src/redaction.cpp
  src/relay.cpp
  src/relay_runner.cpp
  src/relay_runner_leases.cpp
  src/retry_policy.cpp
  src/routing.cpp
  src/snowflake.cpp
  src/stop_on_signals.cpp
  src/table_model.cpp
  src/text_file.cpp
  src/time.cpp
  src/url.cpp
  src/wait.cpp
  src/wording.cpp
  src/writer_findings.cpp)
waybill_sources_in(waybill_core src/admin cause cures failure_groups health manual_change search)
waybill_sources_in(waybill_core src/control json_note relay_list route_commands route_history route_state source_notes)
waybill_sources_in(waybill_core src/service background_maintenance periodic_task predecessors relay_service
  route_share shared_destination source_threads status_writer store_plan store_service store_supervisor)
waybill_sources_in(waybill_core src/subscriptions deliveries expiry fan_out fan_out_record history queue records scans
  subscription subscription_relay subscription_runner subscriptions transaction worker)
waybill_sources_in(waybill_core src/write_once claims delivery_record new_event_queue settlements shared unwritten_rows
  write_once)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_sources(waybill_core PRIVATE src/service/subscription_service.cpp)
  target_compile_definitions(waybill_core PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()
target_include_directories(waybill_core PRIVATE src)
target_compile_definitions(waybill_core PRIVATE WAYBILL_VERSION="${PROJECT_VERSION}")
target_link_libraries(waybill_core PUBLIC Threads::Threads PRIVATE nlohmann_json::nlohmann_json simdjson::simdjson)
if(CMAKE_SIZEOF_VOID_P EQUAL 4)
  # Files over 2 GB, times after 2038. PUBLIC: the linker keeps one copy of the standard library's inline functions,
  # some of which take a timespec.
  target_compile_definitions(waybill_core PUBLIC _FILE_OFFSET_BITS=64 _TIME_BITS=64)
endif()
waybill_cold_sources(waybill_core control/ service/ cures health manual_change delivery_policy janitor memory_budget
  options outage_ owner partition_lease product_layouts redaction retry_policy stop_on_signals table_model text_file
  wording writer_findings /subscriptions.cpp subscription_runner database_url)
