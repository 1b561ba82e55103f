# `waybill reconcile` against real inboxes and a real topic.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_RECONCILE AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_SUBSCRIPTIONS
        AND WAYBILL_WITH_HTTP))
  return()
endif()

function(reconcile_test name)
  add_test(NAME reconcile.${name} COMMAND ${ARGN})
  set_tests_properties(reconcile.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
endfunction()

set(python /usr/bin/python3 -B)
reconcile_test(sqlite ${python} ${CMAKE_CURRENT_SOURCE_DIR}/inbox_test.py Sqlite)
reconcile_test(quick ${python} ${CMAKE_CURRENT_SOURCE_DIR}/inbox_test.py Sqlite -k just_the_missing -k purge)
waybill_quick(reconcile.quick)
if(WAYBILL_WITH_MYSQL)
  reconcile_test(mariadb ${python} ${CMAKE_CURRENT_SOURCE_DIR}/inbox_test.py Mariadb)
  reconcile_test(mysql9 ${python} ${CMAKE_CURRENT_SOURCE_DIR}/inbox_test.py Mysql9)
  set_tests_properties(reconcile.mysql9 PROPERTIES LABELS mysql9)
endif()
if(WAYBILL_WITH_POSTGRES)
  reconcile_test(postgres ${python} ${CMAKE_CURRENT_SOURCE_DIR}/inbox_test.py Postgres)
endif()
# ThreadSanitizer does not know of librdkafka's threads.
if(WAYBILL_WITH_KAFKA AND NOT WAYBILL_SANITIZE MATCHES "thread")
  reconcile_test(kafka ${PROJECT_SOURCE_DIR}/tools/broker-server python ${CMAKE_CURRENT_SOURCE_DIR}/topic_test.py)
endif()
if(NOT WAYBILL_SANITIZE)  # It has a limit on memory. So many events fill the first level of the sort's files.
  reconcile_test(trial ${python} ${CMAKE_CURRENT_SOURCE_DIR}/trial.py sqlite sqlite --events 100000)
endif()
