# What each view reads, on each kind of database. With the system's Python, for which the drivers are installed.
if(NOT TARGET waybill_command OR NOT WAYBILL_WITH_SUBSCRIPTIONS OR WAYBILL_SANITIZE)
  return()
endif()
foreach(kind_and_switch IN ITEMS "sqlite;SQLITE" "mariadb;MYSQL" "mysql9;MYSQL" "postgres;POSTGRES")
  list(POP_FRONT kind_and_switch kind switch)
  if(WAYBILL_WITH_${switch})
    add_test(NAME views.cost.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/cost_test.py $<TARGET_FILE:waybill_command> ${kind})
    add_test(NAME views.maintenance.${kind} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/maintenance_test.py
      $<TARGET_FILE:waybill_command> ${kind})
    set_tests_properties(views.cost.${kind} views.maintenance.${kind} PROPERTIES TIMEOUT 900 COST 40)
    add_test(NAME views.retention.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/retention_test.py ${kind})
    set_tests_properties(views.retention.${kind} PROPERTIES
      TIMEOUT 900 ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>")
  endif()
endforeach()
if(WAYBILL_WITH_MYSQL)
  set_tests_properties(views.cost.mysql9 views.maintenance.mysql9 views.retention.mysql9 PROPERTIES LABELS mysql9)
endif()
if(WAYBILL_WITH_SQLITE)
  waybill_quick(views.maintenance.sqlite)
  waybill_quick(views.retention.sqlite)
endif()
if(WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP)
  add_test(NAME views.bench
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/bench_test.py $<TARGET_FILE:waybill_command>)
  set_tests_properties(views.bench PROPERTIES TIMEOUT 900)
endif()
# All views give the same verdict.
foreach(kind_and_switch IN ITEMS "sqlite;SQLITE" "mariadb;MYSQL" "postgres;POSTGRES")
  list(POP_FRONT kind_and_switch kind switch)
  if(WAYBILL_WITH_${switch} AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_MQTT AND WAYBILL_WITH_LOG)
    add_test(NAME views.verdict.${kind} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/verdict_test.py ${kind})
    set_tests_properties(views.verdict.${kind} PROPERTIES
      TIMEOUT 900 ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>")
  endif()
endforeach()
# What a relay pays for each event of a backlog, and in what order it sends scheduled ones.
foreach(kind IN ITEMS sqlite mariadb mysql9 postgres)
  if(TEST views.cost.${kind})
    add_test(NAME views.backlog.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/backlog_test.py $<TARGET_FILE:waybill_command> ${kind})
    add_test(NAME views.scheduled.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/scheduled_test.py $<TARGET_FILE:waybill_command> ${kind})
    set_tests_properties(views.backlog.${kind} views.scheduled.${kind} PROPERTIES TIMEOUT 900)
  endif()
endforeach()
if(WAYBILL_WITH_MYSQL)
  set_tests_properties(views.backlog.mysql9 views.scheduled.mysql9 PROPERTIES LABELS mysql9)
  add_test(NAME views.backlog.one_aggregate.mariadb COMMAND /usr/bin/python3 -B
    ${CMAKE_CURRENT_SOURCE_DIR}/backlog_test.py $<TARGET_FILE:waybill_command> mariadb -k one_aggregate)
  set_tests_properties(views.backlog.one_aggregate.mariadb PROPERTIES TIMEOUT 300)
  waybill_quick(views.backlog.one_aggregate.mariadb)
endif()
if(WAYBILL_WITH_SQLITE)
  waybill_quick(views.backlog.sqlite)
  waybill_quick(views.scheduled.sqlite)
endif()
