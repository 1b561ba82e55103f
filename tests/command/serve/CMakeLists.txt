# `waybill serve` over HTTP. Each *_test.py is a test.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE))
  return()
endif()

file(GLOB tests CONFIGURE_DEPENDS "${CMAKE_CURRENT_SOURCE_DIR}/*_test.py")
if(NOT (WAYBILL_WITH_MYSQL AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_ZMQ))
  list(FILTER tests EXCLUDE REGEX
    "/(fan_out|secrets|text|search|control|terminal|backup|delivery|forms|senders|signature|ingest|metered|relay_to_serve|device_to_subscriber)_test\\.py$")
endif()
if(NOT (WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_HTTP))
  list(FILTER tests EXCLUDE REGEX
    "/(description|destinations|failing|handover|manage|manage_api|outage|waiting|webhook)_test\\.py$")
endif()
if(NOT WAYBILL_WITH_SUBSCRIPTIONS)
  list(FILTER tests EXCLUDE REGEX "/health_test\\.py$")
endif()
if(WAYBILL_SANITIZE MATCHES "thread")  # these are about texts, files and options, asked for one at a time
  list(FILTER tests EXCLUDE REGEX "/(backup|check|description|environment|forms|input|search|signature|text|usage|wear)_test\\.py$")
endif()
foreach(test IN LISTS tests)
  get_filename_component(name "${test}" NAME_WE)
  string(REGEX REPLACE "_test$" "" name "${name}")
  set(python Python3::Interpreter)
  if(name STREQUAL fan_out)
    set(python /usr/bin/python3)  # the system's, for which PyMySQL is installed
  endif()
  add_test(NAME serve.${name} COMMAND ${python} -B ${test})
  set_tests_properties(serve.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600 SKIP_REGULAR_EXPRESSION "TEST SKIPPED")
endforeach()
if(TEST serve.handover)
  waybill_quick(serve.handover)
endif()
if(TEST serve.secrets)
  waybill_quick(serve.secrets)
endif()
