# Printed advice, followed as it stands. With the system's Python, which has the drivers.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND
        WAYBILL_WITH_HTTP AND WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_SETUP))
  return()
endif()

function(waybill_advice_test name script)
  add_test(NAME advice.${name} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${script}_test.py ${ARGN})
  set_tests_properties(advice.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" SKIP_RETURN_CODE 77 TIMEOUT 900)
endfunction()

waybill_advice_test(runbooks runbook)
foreach(kind IN ITEMS sqlite mariadb mysql9 postgres)
  waybill_advice_test(${kind} store ${kind})
endforeach()
set_tests_properties(advice.mysql9 PROPERTIES LABELS mysql9)
if(WAYBILL_WITH_LOG)
  foreach(kind IN ITEMS mariadb mysql9 postgres)
    waybill_advice_test(server.${kind} server ${kind})
  endforeach()
  set_tests_properties(advice.server.mysql9 PROPERTIES LABELS mysql9)
endif()
waybill_advice_test(quick.postgres store postgres -k suffice_own -k order_index_of -k no_fault_of_tls)
waybill_quick(advice.quick.postgres)
