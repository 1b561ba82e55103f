# The dashboard in Debian's Chromium. The packages that drive it come from the npm registry, as package-lock.json has them.
set(node_folder "${CMAKE_CURRENT_BINARY_DIR}/node")
waybill_npm_packages(dashboard ${node_folder})
# This reporter names the failures at the end of the output.
add_test(NAME dashboard COMMAND node --test --test-reporter=spec ${CMAKE_CURRENT_SOURCE_DIR}/dashboard_test.mjs)
set(environment
  "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>"
  "WAYBILL_DASHBOARD_NODE=${node_folder}"
  "WAYBILL_SCREENSHOTS=${CMAKE_CURRENT_BINARY_DIR}/screenshots")
set_tests_properties(dashboard PROPERTIES ENVIRONMENT "${environment}" TIMEOUT 1500 COST 50)
