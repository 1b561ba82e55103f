# Other products' tables, on each kind of database.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND NOT WAYBILL_SANITIZE)
  set(kinds sqlite mariadb mysql9)
  if(WAYBILL_WITH_POSTGRES)
    list(APPEND kinds postgres)
  endif()
  foreach(kind IN LISTS kinds)
    add_test(NAME other_outboxes.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/products_test.py ${kind})
    add_test(NAME other_outboxes.mapping.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/mapping_test.py ${kind})
    set_tests_properties(other_outboxes.${kind} other_outboxes.mapping.${kind} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" SKIP_RETURN_CODE 77 TIMEOUT 900)
  endforeach()
  set_tests_properties(other_outboxes.mysql9 other_outboxes.mapping.mysql9 PROPERTIES LABELS mysql9)
endif()
