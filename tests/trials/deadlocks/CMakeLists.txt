# Producers, relays and an archiver on one table, on servers of their own. `tools/dev/trial deadlocks` takes longer.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_HTTP)
   OR WAYBILL_SANITIZE)
  return()
endif()
foreach(kind IN ITEMS mariadb mysql9 postgres)
  set(trial /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/trial.py ${kind} --seconds 10 --seed 1)
  add_test(NAME deadlocks.${kind} COMMAND ${trial})
  add_test(NAME deadlocks.partitions.${kind} COMMAND ${trial} --partitions)
  set_tests_properties(deadlocks.${kind} deadlocks.partitions.${kind} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600 COST 20)
endforeach()
set_tests_properties(deadlocks.mysql9 deadlocks.partitions.mysql9 PROPERTIES LABELS mysql9)
