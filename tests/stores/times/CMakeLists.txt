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
if(WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_LOG)
  foreach(kind IN ITEMS mariadb postgres)
    add_test(NAME times.question.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/zone_question_test.py ${kind})
    set_tests_properties(times.question.${kind} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600 COST 20)
  endforeach()
endif()
