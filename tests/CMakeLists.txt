# Every test is registered here or in its folder's own CMakeLists.txt; `tools/test --all` runs them all.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
include(support/WaybillTest.cmake)

# tests/<area>: Catch2 programs, each with its own list of sources.
add_subdirectory(core)
add_subdirectory(engine)
add_subdirectory(models)
add_subdirectory(service)
add_subdirectory(contract)
add_subdirectory(backends)
add_subdirectory(mysql)
add_subdirectory(pool)
add_subdirectory(postgres)
add_subdirectory(cluster)
add_subdirectory(postgres_operation)
add_subdirectory(sql)
add_subdirectory(transports)
add_subdirectory(sources)
if(NOT WAYBILL_SANITIZE MATCHES "^address")  # The thread sanitizer finds more in these long tests.
  add_subdirectory(crash)
endif()
if(NOT WAYBILL_SANITIZE)  # They are about SQL and states, and the contract suite reaches the same code.
  add_subdirectory(adopted)
  add_subdirectory(times)
  add_subdirectory(simulation)
endif()
if(WAYBILL_WITH_SQLITE)
  add_subdirectory(gateway)
endif()
add_subdirectory(device)
add_subdirectory(tidy)
add_subdirectory(guards)
add_subdirectory(race)
add_subdirectory(soak)
add_subdirectory(advice)
add_subdirectory(own_tables)
add_subdirectory(products)
add_subdirectory(reconcile)
add_subdirectory(privacy)
add_subdirectory(rules)
add_subdirectory(guest)
add_subdirectory(package)

# These drive the whole command.
if(WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH)
  add_subdirectory(server)
  add_subdirectory(cli)
  add_subdirectory(interop)
  add_subdirectory(serve)
  add_subdirectory(views)
  add_subdirectory(log)
  add_subdirectory(setup)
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
  set_tests_properties(consumer consumer.embedded PROPERTIES LABELS consumer)
  if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_ZMQ AND WAYBILL_WITH_MQTT)
    add_test(NAME consumer.examples COMMAND ${outside} -DWORK=${CMAKE_CURRENT_BINARY_DIR}/examples
      -DBUILD=${PROJECT_BINARY_DIR} -DFLAGS=${consumer_flags} -DBY_COMPONENT=${WAYBILL_LINK_BY_COMPONENT}
      -DMYSQL_MAKER=${waybill_mysql_maker} -P ${CMAKE_CURRENT_SOURCE_DIR}/consumer/run_examples.cmake)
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
