# Clusters of real servers, one for each test. With the system's Python, for which PyMySQL is installed.
if(NOT (WAYBILL_WITH_MYSQL AND TARGET waybill_command))
  return()
endif()
set(cases GaleraTrial GaleraNodes Promotion)
if(WAYBILL_WITH_LOG)
  list(APPEND cases GaleraSource)
endif()
foreach(case IN LISTS cases)
  add_test(NAME cluster.${case} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/cluster_test.py ${case})
  set_tests_properties(cluster.${case} PROPERTIES ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>"
    TIMEOUT 900 COST 100 SKIP_REGULAR_EXPRESSION "TEST SKIPPED")
endforeach()
