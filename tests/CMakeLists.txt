# Every test is registered here or in its folder's own CMakeLists.txt; `tools/test --all` runs them all.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
include(support/WaybillTest.cmake)

# Each folder is KIND/SUBJECT: see README.md.
add_subdirectory(unit/core)
add_subdirectory(unit/engine)
add_subdirectory(unit/models)
add_subdirectory(unit/relay_service)
add_subdirectory(stores/contract)
add_subdirectory(stores/backends)
add_subdirectory(stores/mysql)
add_subdirectory(stores/pool)
add_subdirectory(stores/postgres)
add_subdirectory(trials/cluster)
add_subdirectory(trials/deadlocks)
add_subdirectory(stores/postgres_operation)
add_subdirectory(stores/sql)
add_subdirectory(unit/transports)
add_subdirectory(unit/sources)
if(NOT WAYBILL_SANITIZE MATCHES "^address")  # The thread sanitizer finds more in these long tests.
  add_subdirectory(trials/crash)
endif()
if(NOT WAYBILL_SANITIZE)  # They are about SQL and states, and the contract suite reaches the same code.
  add_subdirectory(stores/adopted)
  add_subdirectory(stores/times)
  add_subdirectory(trials/simulation)
endif()
if(WAYBILL_WITH_SQLITE)
  add_subdirectory(trials/gateway)
endif()
add_subdirectory(trials/device)
add_subdirectory(project/tidy)
add_subdirectory(project/guards)
add_subdirectory(project/race)
add_subdirectory(trials/soak)
add_subdirectory(command/advice)
add_subdirectory(stores/table_layouts)
add_subdirectory(stores/other_outboxes)
add_subdirectory(command/reconcile)
add_subdirectory(command/privacy)
add_subdirectory(command/rules)
add_subdirectory(trials/guest)
add_subdirectory(project/package)

# These drive the whole command.
if(WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH)
  add_subdirectory(unit/http_server)
  add_subdirectory(command/cli)
  add_subdirectory(integration/interop)
  add_subdirectory(command/serve)
  add_subdirectory(command/views)
  add_subdirectory(integration/log)
  add_subdirectory(command/setup)
  if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_SQLITE)
    add_subdirectory(integration/brokers)
    if(NOT WAYBILL_SANITIZE)  # they are about other languages, the browser and the manual, and slow
      set(client_languages java python node go)
      set(client_work "${PROJECT_SOURCE_DIR}/build/clients")  # All presets and tools/dev/lint share it.
      add_subdirectory(integration/clients)
      add_subdirectory(command/dashboard)
      add_subdirectory(project/readme)
    endif()
  endif()
endif()

# Installs this build and uses it from a project of its own (tests/project/consumer is not part of this one).
set(consumer_flags "${CMAKE_CXX_FLAGS}")
if(WAYBILL_SANITIZE)
  string(APPEND consumer_flags " -fsanitize=${WAYBILL_SANITIZE}")
endif()
set(outside ${CMAKE_COMMAND} -DROOT=${PROJECT_SOURCE_DIR} -DGENERATOR=${CMAKE_GENERATOR} -DCXX=${CMAKE_CXX_COMPILER}
  -DLAUNCHER=${CMAKE_CXX_COMPILER_LAUNCHER})
if(WAYBILL_WITH_SQLITE AND WAYBILL_INSTALL)
  add_test(NAME consumer COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/consumer -DBUILD=${PROJECT_BINARY_DIR}
    -DFLAGS=${consumer_flags} -P ${CMAKE_CURRENT_SOURCE_DIR}/project/consumer/run_consumer.cmake)
  add_test(NAME consumer.embedded COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/embedded
    -P ${CMAKE_CURRENT_SOURCE_DIR}/project/consumer/run_embedded.cmake)
  set_tests_properties(consumer.embedded PROPERTIES COST 100)
  set_tests_properties(consumer consumer.embedded PROPERTIES LABELS consumer)
  if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_ZMQ AND WAYBILL_WITH_MQTT)
    add_test(NAME consumer.examples COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/examples
      -DBUILD=${PROJECT_BINARY_DIR} -DFLAGS=${consumer_flags} -DBY_COMPONENT=${WAYBILL_LINK_BY_COMPONENT}
      -DMYSQL_MAKER=${waybill_mysql_maker} -P ${CMAKE_CURRENT_SOURCE_DIR}/project/consumer/run_examples.cmake)
    set_tests_properties(consumer.examples PROPERTIES LABELS consumer)
  endif()
endif()

# ctest reads this file before it starts a test, so every script can import the package `tests`.
set(python_path "${CMAKE_CURRENT_BINARY_DIR}/python_path.cmake")
file(WRITE "${python_path}" "set(ENV{PYTHONPATH} [[${PROJECT_SOURCE_DIR}]])\n")

# A test's folder is its subject, by which `tools/test SUBJECT` chooses. subjects.txt says what each one needs.
get_directory_property(folders SUBDIRECTORIES)
foreach(folder IN LISTS folders)
  cmake_path(GET folder FILENAME subject)
  set_property(DIRECTORY "${folder}" PROPERTY LABELS ${subject})
  set_property(DIRECTORY "${folder}" APPEND PROPERTY TEST_INCLUDE_FILES "${python_path}")
endforeach()
