# The house rules over the source tree, and the rules' own test.
add_test(NAME tidy.tree COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tree.py ${PROJECT_SOURCE_DIR}
  ${CMAKE_CURRENT_BINARY_DIR}/well_formatted)
set_tests_properties(tidy.tree PROPERTIES COST 50)
add_test(NAME tidy.rules COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/rules_test.py)

# What makes a run of the suite fail.
add_test(NAME tidy.suite
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/run_suite_test.py)
add_test(NAME tidy.ci COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/ci_test.py ${PROJECT_BINARY_DIR})

add_test(NAME tidy.old_standard
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/old_standard_test.py ${CMAKE_CXX_COMPILER})
add_test(NAME tidy.mistakes
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/mistakes_test.py ${CMAKE_CXX_COMPILER})
waybill_quick(tidy.tree tidy.rules tidy.suite tidy.ci)
if(WAYBILL_SANITIZE MATCHES "^(address|thread)")
  add_executable(waybill_faulty faulty.cpp)
  waybill_target(waybill_faulty)
  set_target_properties(waybill_faulty PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
  add_test(NAME sanitizer.reports COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/run_suite_test.py
    $<TARGET_FILE:waybill_faulty> ${WAYBILL_SANITIZE})
endif()
