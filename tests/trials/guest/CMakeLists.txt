# The trial of an application's ordinary life, with the system's Python. `tools/dev/trial guest` runs all cases.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES)
   OR WAYBILL_SANITIZE)
  return()
endif()

foreach(part IN ITEMS quick slow)
  add_test(NAME guest.${part} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/guest.py
    --waybill $<TARGET_FILE:waybill_command> --given-servers --part ${part} --jobs 3)
  set_tests_properties(guest.${part} PROPERTIES TIMEOUT 1200 COST 40)
endforeach()
waybill_quick(guest.quick)

if(WAYBILL_WITH_HANDLERS)
  foreach(kind IN ITEMS postgres mariadb)
    add_test(NAME guest.connections.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/connections_test.py ${kind})
    set_tests_properties(guest.connections.${kind} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
  endforeach()
endif()

foreach(test IN ITEMS replica.mariadb replica.mysql9 replica.postgres frozen.mariadb frozen.mysql9 frozen.postgres
    frozen.pgbouncer)
  string(REPLACE "." "_test.py;" arguments ${test})
  add_test(NAME guest.${test} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${arguments})
  set_tests_properties(guest.${test} PROPERTIES ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900)
endforeach()
set_tests_properties(guest.replica.mysql9 guest.frozen.mysql9 PROPERTIES LABELS mysql9)

waybill_python_packages(guest ${CMAKE_CURRENT_BINARY_DIR}/python)
add_test(NAME guest.sqlite_file COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/sqlite_file_test.py)
set_tests_properties(guest.sqlite_file PROPERTIES TIMEOUT 1200
  ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>"
  ENVIRONMENT_MODIFICATION PYTHONPATH=path_list_prepend:${CMAKE_CURRENT_BINARY_DIR}/python)
