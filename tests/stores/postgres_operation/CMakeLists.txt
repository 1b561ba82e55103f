# PostgreSQL as it is operated, through the command. With the system's Python, for which psycopg2 is installed.
if(NOT (WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_SUBSCRIPTIONS AND TARGET waybill_command))
  return()
endif()

function(waybill_operation_test name)
  add_test(NAME postgres_operation.${name} COMMAND /usr/bin/python3 -B ${ARGN})
  set_tests_properties(postgres_operation.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900 COST 20)
endfunction()

# Connections that break are where a sanitizer has most to find.
set(subjects silence failover)
if(NOT WAYBILL_SANITIZE)
  list(APPEND subjects access connecting encoding maintenance order pooler roles round_trip)
  if(WAYBILL_WITH_BENCH)
    list(APPEND subjects bench)
  endif()
  waybill_operation_test(trial ${CMAKE_CURRENT_SOURCE_DIR}/trial.py failover --events 1000 --kills 2 --lease 2
    --no-fsync --seed 1)
  if(WAYBILL_WITH_KAFKA)
    waybill_operation_test(payload ${PROJECT_SOURCE_DIR}/tools/broker-server python
      ${CMAKE_CURRENT_SOURCE_DIR}/payload_test.py)
  endif()
endif()
foreach(subject IN LISTS subjects)
  waybill_operation_test(${subject} ${CMAKE_CURRENT_SOURCE_DIR}/${subject}_test.py)
endforeach()
