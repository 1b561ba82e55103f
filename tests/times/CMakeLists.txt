# Times as other programs write them. The scripts run with the system's Python, for which PyMySQL is installed.
if(NOT TARGET waybill_command)
  return()
endif()
foreach(dialect IN ITEMS sqlite mysql)
  string(TOUPPER ${dialect} switch)
  if(WAYBILL_WITH_${switch})
    add_test(NAME times.${dialect} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${dialect}_times_test.py)
    set_tests_properties(times.${dialect} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600 COST 30)
  endif()
endforeach()
