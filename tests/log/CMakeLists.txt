# Sources that follow a database's log, through the command. Each test has a server of its own, since the shared ones
# write no such log. With the system's Python, for which psycopg2 and PyMySQL are installed.
if(NOT (WAYBILL_WITH_LOG AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP))
  return()
endif()

function(waybill_log_test name kind)
  add_test(NAME log.${name}.${kind} COMMAND /usr/bin/python3 -B ${ARGN})
  set_tests_properties(log.${name}.${kind} PROPERTIES TIMEOUT 900 COST 60
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>;WAYBILL_TEST_DATABASE=${kind}")
  if(kind STREQUAL "mysql9")
    set_property(TEST log.${name}.${kind} APPEND PROPERTY LABELS mysql9)
  endif()
endfunction()

foreach(kind postgres mariadb mysql9)
  set(own binlog)
  if(kind STREQUAL "postgres")
    set(own slot)
  endif()
  foreach(name contract mapping ${own})
    waybill_log_test(${name} ${kind} ${CMAKE_CURRENT_SOURCE_DIR}/${name}_test.py)
  endforeach()
endforeach()
waybill_log_test(trial mysql9 ${CMAKE_CURRENT_SOURCE_DIR}/trial.py mysql9 --events 6000 --relay-kills 3 --server-kills 1
  --seed 1)
