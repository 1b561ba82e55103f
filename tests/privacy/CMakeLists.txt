# Where payloads and secrets may show, and the erasure of an aggregate, through the command on each kind of database.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_HTTP
   AND WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_RECONCILE)
  set(tests privacy.destinations)
  add_test(NAME privacy.destinations COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/destinations_test.py)
  foreach(kind IN ITEMS Sqlite Mysql Postgres)
    string(TOLOWER privacy.marks.${kind} name)
    add_test(NAME ${name} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/marks_test.py -k On${kind})
    list(APPEND tests ${name})
  endforeach()
  set_tests_properties(${tests} PROPERTIES ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
  waybill_quick(${tests})
endif()
