# The rest of this folder is run by tools/device. A sanitizer's shadow memory fits under no limit.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_ZMQ AND NOT WAYBILL_SANITIZE)
  add_test(NAME device.small_machine COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/small_machine_test.py)
  set_tests_properties(device.small_machine PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
endif()

if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP AND NOT WAYBILL_SANITIZE)
  add_test(NAME device.rounds COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/rounds_test.py)
  add_test(NAME device.week COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/week.py --short)
  set_tests_properties(device.rounds device.week PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900 SKIP_REGULAR_EXPRESSION "TEST.SKIPPED:")
endif()
