# Histories in virtual time: see README.md.
if(NOT (WAYBILL_WITH_SQLITE AND WAYBILL_WITH_HTTP AND WAYBILL_WITH_SUBSCRIPTIONS))
  return()
endif()
find_package(CLI11 REQUIRED)
find_package(SQLiteCpp REQUIRED)

add_library(waybill_simulation STATIC)
waybill_sources(waybill_simulation . HOT deliveries delivery_audit destination director faulty_store flow_judge
  known_failures receiver relay_process scenario simulation store_audit stores traffic transports upkeep_audit
  window_judge workload world write_once_audit)
waybill_target(waybill_simulation)
waybill_test_code(waybill_simulation -Og)
set_target_properties(waybill_simulation PROPERTIES UNITY_BUILD_BATCH_SIZE 7)
waybill_test_headers(waybill_simulation PUBLIC)
target_link_libraries(waybill_simulation PUBLIC waybill::backends waybill::transports waybill_manual_store)

# These replace parts of the libraries, which a linker lets only a program's own objects do.
add_library(waybill_simulated_system OBJECT http_client.cpp random_device.cpp)
waybill_target(waybill_simulated_system)
waybill_test_code(waybill_simulated_system -Og)
target_include_directories(waybill_simulated_system PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
target_link_libraries(waybill_simulated_system PUBLIC waybill_simulation)
set(simulation waybill_simulated_system waybill_virtual_time)
if(WAYBILL_WITH_MYSQL)
  target_sources(waybill_simulation PRIVATE ../../support/mysql_server.cpp ../../support/plain_client.cpp)
  target_compile_definitions(waybill_simulation PUBLIC WAYBILL_WITH_MYSQL=1)
endif()

add_executable(waybill_simulate main.cpp)
waybill_target(waybill_simulate)
# The linker takes std::string's functions from this file for the whole program, so they must be optimised.
waybill_test_code(waybill_simulate -O1)
set_target_properties(waybill_simulate PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
target_link_libraries(waybill_simulate PRIVATE ${simulation} CLI11::CLI11)

waybill_test(simulation QUICK_UNLESS "[slow]" LIBS ${simulation} SOURCES simulation_test.cpp)
target_compile_options(waybill_simulation_tests PRIVATE -O1)  # For the same reason.

# The same simulation on an engine with deliberate faults, which are put into copies of these sources.
set(core_sources event/aggregate_order event/lifecycle event/retry_policy flow/flow_control flow/flow_limits flow/gate
  relay/batch_sender relay/in_flight relay/lane relay/pending_settlements relay/relay relay/window store/event_repository
  store/store_logic write_once/connection write_once/new_event_queue write_once/shared)
set(backend_sources memory/memory_repository.cpp memory/memory_waits.hpp sqlite/space/sqlite_buffer.cpp
  sqlite/sqlite_claim.cpp sqlite/sqlite_delivery.cpp sql/statements.cpp sqlite/sqlite_writer.cpp
  sql/claim/claim_passes.cpp)
list(TRANSFORM core_sources REPLACE ".+" "core/src/engine/\\0.cpp")
list(TRANSFORM backend_sources PREPEND backends/src/)
set(mutated "${CMAKE_CURRENT_BINARY_DIR}/mutated")
file(MAKE_DIRECTORY "${mutated}")
set(copies "")
foreach(source IN LISTS core_sources backend_sources)
  get_filename_component(name "${source}" NAME)
  list(APPEND copies "${mutated}/${name}")
endforeach()
set(selection core/internal/claim_selection.hpp)
list(APPEND core_sources ${selection})
list(APPEND copies "${mutated}/${selection}")
file(GLOB queries CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/sql/sqlite/queries/*.sql")
set(originals ${core_sources} ${backend_sources})
list(TRANSFORM originals PREPEND "${PROJECT_SOURCE_DIR}/")
add_custom_command(OUTPUT ${copies} "${mutated}/mutants.inc"
  COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/mutants/mutants.py" "${PROJECT_SOURCE_DIR}" "${mutated}"
    ${core_sources} ${backend_sources}
  DEPENDS mutants/mutants.py ${originals} ${queries} VERBATIM)

# The libraries' objects hold many sources each, so none can be replaced alone. All are compiled again, unoptimised.
waybill_test(mutants TIMEOUT 1500 COST 100 LIBS ${simulation} SQLiteCpp
  SOURCES mutants/mutants_test.cpp "${mutated}/mutants.inc")
target_include_directories(waybill_mutants_tests PRIVATE "${mutated}")
foreach(module IN ITEMS core backends)
  set(folder "${PROJECT_SOURCE_DIR}/${module}")
  set(target waybill_mutated_${module})
  add_library(${target} OBJECT)
  get_target_property(cold waybill_${module} SOURCES)
  get_target_property(hot waybill_${module}_hot SOURCES)
  list(FILTER cold INCLUDE REGEX "[.]cpp$")
  foreach(source IN LISTS hot cold)
    cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY "${folder}")
    if(source IN_LIST originals)
      cmake_path(GET source FILENAME name)
      set(source "${mutated}/${name}")
    endif()
    target_sources(${target} PRIVATE "${source}")
  endforeach()
  waybill_target(${target})
  waybill_test_code(${target} -w)
  target_compile_definitions(${target} PRIVATE $<TARGET_PROPERTY:waybill_${module},COMPILE_DEFINITIONS>)
  waybill_test_headers(${target} PRIVATE)
  target_include_directories(${target} BEFORE PRIVATE "${mutated}")
  target_include_directories(${target} PRIVATE
    "${folder}/src/memory" $<TARGET_PROPERTY:waybill_${module},INCLUDE_DIRECTORIES>)
  add_dependencies(${target} waybill_${module})
  set_target_properties(${target} PROPERTIES UNITY_BUILD_BATCH_SIZE 0)
  target_sources(waybill_mutants_tests PRIVATE $<TARGET_OBJECTS:${target}>)
endforeach()
