# What an operator asks and commands, and RelayService with all that runs beside its deliveries, on the in-memory store.
if(NOT WAYBILL_WITH_SUBSCRIPTIONS)
  return()
endif()

waybill_test(relay_service QUICK LIBS waybill::backends waybill_virtual_time SOURCES
  change_test.cpp
  command_test.cpp
  explain_test.cpp
  failure_test.cpp
  health_test.cpp
  history_test.cpp
  holdups_test.cpp
  idle_test.cpp
  lifecycle_test.cpp
  maintenance_pass_test.cpp
  many_stores_test.cpp
  relay_list_test.cpp
  retention_test.cpp
  rules_test.cpp
  search_test.cpp
  service_fixture.cpp
  source_state_test.cpp
  standby_test.cpp
  status_test.cpp
  succession_test.cpp
  text_test.cpp
  wait_test.cpp
  waiting_events_test.cpp
  watched_store.cpp
  attribution_test.cpp)
