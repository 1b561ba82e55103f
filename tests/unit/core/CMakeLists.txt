waybill_test(core QUICK LIBS waybill::core nlohmann_json::nlohmann_json SOURCES
  ../../support/generators.cpp
  bad_text_test.cpp
  binary_body_test.cpp
  byte_scan_test.cpp
  change_log_test.cpp
  cloudevents_test.cpp
  codec_test.cpp
  error_test.cpp
  event_test.cpp
  idle_pace_test.cpp
  lifecycle_test.cpp
  limits_test.cpp
  odd_attributes_test.cpp
  options_test.cpp
  pacer_test.cpp
  quoting_test.cpp
  rate_limit_test.cpp
  retry_policy_test.cpp
  routing_test.cpp
  shown_text_test.cpp
  snowflake_test.cpp
  sorting_test.cpp
  subscription_secrets_test.cpp
  table_description_test.cpp
  table_model_test.cpp
  temporary_file_test.cpp
  time_test.cpp
  url_test.cpp)
if(WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES)
  target_sources(waybill_core_tests PRIVATE database_url_test.cpp)
endif()
