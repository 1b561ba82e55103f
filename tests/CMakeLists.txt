# Every test is registered here or in its folder's own CMakeLists.txt; `tools/test` runs them all.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
include(support/WaybillTest.cmake)

# tests/<area>: Catch2 programs, each with its own list of sources.
add_subdirectory(core)
add_subdirectory(engine)
add_subdirectory(contract)
add_subdirectory(backends)
add_subdirectory(mysql)
add_subdirectory(postgres)
add_subdirectory(cluster)
add_subdirectory(postgres_operation)
add_subdirectory(sql)
add_subdirectory(transports)
if(NOT WAYBILL_SANITIZE MATCHES "^address")  # The thread sanitizer finds more in these long tests.
  add_subdirectory(crash)
endif()
if(NOT WAYBILL_SANITIZE)  # They are about SQL and states, and the contract suite reaches the same code.
  add_subdirectory(adopted)
  add_subdirectory(times)
  add_subdirectory(simulation)
endif()
add_subdirectory(device)

# These drive the whole command.
if(WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH)
  add_subdirectory(server)
  add_subdirectory(cli)
  add_subdirectory(interop)
  add_subdirectory(serve)
  if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_SQLITE)
    add_subdirectory(brokers)
    if(NOT WAYBILL_SANITIZE)  # they are about other languages, the browser and the manual, and slow
      set(client_languages java python node go)
      set(client_work "${PROJECT_SOURCE_DIR}/build/clients")  # All presets and tools/lint share it.
      add_subdirectory(clients)
      add_subdirectory(dashboard)
      add_subdirectory(readme)
    endif()
  endif()
endif()

# The house rules over the source tree, and the rules' own test.
add_test(NAME tidy.tree COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/tidy/check_tree.py)
add_test(NAME tidy.rules COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/tidy/rules_test.py)

# What makes a run of the suite fail.
add_test(NAME tidy.suite
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/tidy/run_suite_test.py)
if(WAYBILL_SANITIZE MATCHES "^(address|thread)")
  add_executable(waybill_faulty tidy/faulty.cpp)
  waybill_target(waybill_faulty)
  set_target_properties(waybill_faulty PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
  add_test(NAME sanitizer.reports COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/tidy/run_suite_test.py
    $<TARGET_FILE:waybill_faulty> ${WAYBILL_SANITIZE})
endif()

# The trial of the whole promise, with the system's Python, for which PyMySQL is installed. tools/soak runs all cases.
foreach(part IN ITEMS audit cases)
  add_test(NAME soak.${part} COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/soak/${part}_test.py)
endforeach()
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_ZMQ
   AND WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_POSTGRES)
  add_executable(waybill_embedded_relay soak/embedded_relay.cpp)
  waybill_target(waybill_embedded_relay)
  waybill_quick_to_build(waybill_embedded_relay)
  target_link_libraries(waybill_embedded_relay PRIVATE waybill::waybill)
  add_test(NAME soak.promise COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/soak/soak.py
    --waybill $<TARGET_FILE:waybill_command> --given-servers --first 24 --jobs 3 --lease 4 --patience 30 --pause-delay 1)
  set_tests_properties(soak.promise PROPERTIES TIMEOUT 1200 COST 100 PROCESSORS 2)
endif()

# Other products' tables, on each kind of database.
if(TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND NOT WAYBILL_SANITIZE)
  set(kinds sqlite mariadb mysql9)
  if(WAYBILL_WITH_POSTGRES)
    list(APPEND kinds postgres)
  endif()
  foreach(kind IN LISTS kinds)
    add_test(NAME products.${kind}
      COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/products/products_test.py ${kind})
    set_tests_properties(products.${kind} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" SKIP_RETURN_CODE 77 TIMEOUT 900)
  endforeach()
endif()

if(TARGET waybill_manual AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH AND NOT WAYBILL_SANITIZE)
  add_test(NAME package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/package_test.sh ${PROJECT_BINARY_DIR})
  set_tests_properties(package PROPERTIES SKIP_REGULAR_EXPRESSION "TEST SKIPPED")
  if(WAYBILL_WITH_HTTP)
    add_test(NAME container COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package/container_test.sh ${PROJECT_BINARY_DIR})
  endif()
endif()

# Installs this build and uses it from a project of its own (tests/consumer is not part of this one).
set(consumer_flags "${CMAKE_CXX_FLAGS}")
if(WAYBILL_SANITIZE)
  string(APPEND consumer_flags " -fsanitize=${WAYBILL_SANITIZE}")
endif()
set(outside ${CMAKE_COMMAND} -DROOT=${PROJECT_SOURCE_DIR} -DGENERATOR=${CMAKE_GENERATOR} -DCXX=${CMAKE_CXX_COMPILER}
  -DLAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER})
if(WAYBILL_WITH_SQLITE AND WAYBILL_INSTALL)
  add_test(NAME consumer COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/consumer -DBUILD=${PROJECT_BINARY_DIR}
    -DFLAGS=${consumer_flags} -P ${CMAKE_CURRENT_SOURCE_DIR}/consumer/run_consumer.cmake)
  add_test(NAME consumer.embedded COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/embedded
    -P ${CMAKE_CURRENT_SOURCE_DIR}/consumer/run_embedded.cmake)
  set_tests_properties(consumer.embedded PROPERTIES COST 100)
endif()
