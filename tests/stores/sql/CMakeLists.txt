# Each guard of each statement, on each database. With the system's Python, for which PyMySQL is installed.
if(NOT TARGET waybill_command)
  return()
endif()
foreach(dialect IN ITEMS sqlite mysql postgres)
  string(TOUPPER ${dialect} switch)
  if(WAYBILL_WITH_${switch})
    add_test(NAME sql.guards.${dialect}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/guards_test.py $<TARGET_FILE:waybill_command> ${dialect})
    set_tests_properties(sql.guards.${dialect} PROPERTIES TIMEOUT 1500 COST 40)
    add_test(NAME sql.own_tables.${dialect} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/own_tables_test.py
      $<TARGET_FILE:waybill_command> ${dialect})
    set_tests_properties(sql.own_tables.${dialect} PROPERTIES TIMEOUT 1500 COST 20)
  endif()
endforeach()
