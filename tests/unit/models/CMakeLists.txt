# The caches, indexes and shortcuts of subscriptions and write-once, each against the plain rule that it stands for.
waybill_test(models QUICK LIBS waybill::backends SOURCES
  claim_cache_test.cpp
  delivery_record_test.cpp
  due_time_test.cpp
  filter_test.cpp
  history_test.cpp
  inspection_test.cpp
  new_event_queue_test.cpp
  record_test.cpp
  scan_test.cpp
  secret_test.cpp
  shared_thread_test.cpp
  step_test.cpp)
target_include_directories(waybill_models_tests PRIVATE "${PROJECT_SOURCE_DIR}/core/src")
if(WAYBILL_WITH_SQLITE)
  find_package(SQLiteCpp REQUIRED)
  target_sources(waybill_models_tests PRIVATE late_commit_test.cpp subscription_test.cpp)
  target_link_libraries(waybill_models_tests PRIVATE SQLiteCpp)
endif()
