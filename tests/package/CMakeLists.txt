# The Debian packages and the container's files, installed and used.
if(TARGET waybill_manual AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH AND NOT WAYBILL_SANITIZE)
  add_test(NAME package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package_test.sh ${PROJECT_BINARY_DIR})
  set_tests_properties(package PROPERTIES SKIP_REGULAR_EXPRESSION "TEST SKIPPED")
  if(WAYBILL_WITH_HTTP)
    add_test(NAME container COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/container_test.sh ${PROJECT_BINARY_DIR})
  endif()
endif()
