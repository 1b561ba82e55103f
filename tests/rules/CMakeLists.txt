# Presets and rules through the command, on each kind of database.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_HTTP)
  add_test(NAME rules.command COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/rules_test.py)
  add_test(NAME rules.deletion COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/deletion_test.py)
  set_tests_properties(rules.command rules.deletion PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
  waybill_quick(rules.deletion)
endif()
