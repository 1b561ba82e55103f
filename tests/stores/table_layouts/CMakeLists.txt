# Tables that an application made or extended, through the command. With the system's Python, which has the drivers.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_HTTP AND
        WAYBILL_WITH_NATS AND WAYBILL_WITH_AMQP AND WAYBILL_WITH_SUBSCRIPTIONS) OR WAYBILL_SANITIZE)
  return()
endif()

function(waybill_table_layouts_test script kind)
  add_test(NAME table_layouts.${script}.${kind}
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${script}_test.py ${kind})
  set_tests_properties(table_layouts.${script}.${kind} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" SKIP_RETURN_CODE 77 TIMEOUT 900)
  if(kind STREQUAL "mysql9")
    set_tests_properties(table_layouts.${script}.${kind} PROPERTIES LABELS mysql9)
  endif()
endfunction()

waybill_table_layouts_test(mappings sqlite)
if(WAYBILL_WITH_POSTGRES)
  waybill_table_layouts_test(mappings postgres)
endif()
if(WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_LOG)
  foreach(kind IN ITEMS sqlite postgres mariadb)
    waybill_table_layouts_test(message_ids ${kind})
  endforeach()
  add_test(NAME table_layouts.quick
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/message_ids_test.py sqlite InStore.test_claimed_events)
  set_tests_properties(table_layouts.quick PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900)
  waybill_quick(table_layouts.quick)
endif()
foreach(kind IN ITEMS mariadb mysql9)
  waybill_table_layouts_test(mappings ${kind})
  if(WAYBILL_WITH_LOG)
    waybill_table_layouts_test(reference ${kind})
  endif()
endforeach()
