waybill_test(core QUICK LIBS waybill::core nlohmann_json::nlohmann_json SOURCES
  ../support/generators.cpp
  binary_body_test.cpp
  cloudevents_test.cpp
  codec_test.cpp
  error_test.cpp
  event_test.cpp
  lifecycle_test.cpp
  limits_test.cpp
  options_test.cpp
  quoting_test.cpp
  rate_limit_test.cpp
  retry_policy_test.cpp
  routing_test.cpp
  snowflake_test.cpp
  table_model_test.cpp
  time_test.cpp
  url_test.cpp)
