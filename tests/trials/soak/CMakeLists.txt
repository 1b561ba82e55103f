# The trial of the whole promise, with the system's Python, for which PyMySQL is installed.
# `tools/dev/trial soak` runs all cases.
foreach(part IN ITEMS audit cases)
  add_test(NAME soak.${part} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/${part}_test.py)
endforeach()
add_test(NAME soak.judge COMMAND /usr/bin/python3 -B ${PROJECT_SOURCE_DIR}/tests/support/testkit/judge_test.py)
waybill_quick(soak.audit soak.judge)
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_ZMQ
   AND WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_POSTGRES AND WAYBILL_WITH_MQTT AND WAYBILL_WITH_AWS
   AND WAYBILL_WITH_REDIS)
  add_executable(waybill_embedded_relay embedded_relay.cpp)
  waybill_target(waybill_embedded_relay)
  waybill_test_code(waybill_embedded_relay)
  target_link_libraries(waybill_embedded_relay PRIVATE waybill::waybill)
  set(trial /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/soak.py --waybill $<TARGET_FILE:waybill_command>
    --given-servers --lease 4 --patience 30 --pause-delay 1)
  add_test(NAME soak.promise COMMAND ${trial} --first 25 --jobs 3)
  set_tests_properties(soak.promise PROPERTIES TIMEOUT 1200 COST 100)

  # One case for each store that Debian has.
  add_dependencies(quick_tests waybill_embedded_relay)
  foreach(case IN ITEMS
      sqlite,subscriptions,own-ids,claims,workers,many-stores,reject,stdout,restart
      device,own-ids,west,long,partitions,embedded,zmq-pub,kill
      mariadb,both,own-ids,east,rolled-back,source,claims,overlap,partitions,two-relays,http-batch,kill
      postgres,no-status,both,long,binary,older-store,unordered,overlap,two-filters,two-relays,exec,failing)
    string(REGEX MATCH "^[^,]+" store ${case})
    add_test(NAME soak.${store} COMMAND ${trial} --case ${case})
    set_tests_properties(soak.${store} PROPERTIES TIMEOUT 600 COST 50)
  endforeach()
  waybill_quick(soak.sqlite soak.device)
  # A reload meets a reader that waits for room.
  add_test(NAME soak.full_store COMMAND ${trial} --case sqlite,source,reject,reload)
  set_tests_properties(soak.full_store PROPERTIES TIMEOUT 600 COST 50)
  # A broker refuses one message of a batch, and takes the next.
  add_test(NAME soak.brokers COMMAND ${trial} --case sqlite,sqs,failing --case sqlite,redis,failing)
  set_tests_properties(soak.brokers PROPERTIES TIMEOUT 600 COST 50)
  # PostgreSQL's scans begin at a floor, and an application's own ids can arrive below it.
  add_test(NAME soak.snowflake COMMAND ${trial} --case postgres,both,own-ids,snowflake)
  set_tests_properties(soak.snowflake PROPERTIES TIMEOUT 600 COST 50)
endif()
