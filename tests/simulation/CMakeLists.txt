# Histories in virtual time: see README.md.
if(NOT WAYBILL_WITH_SQLITE)
  return()
endif()
find_package(CLI11 REQUIRED)
find_package(SQLiteCpp REQUIRED)

add_library(waybill_simulation STATIC
  delivery_audit.cpp
  destination.cpp
  faulty_store.cpp
  relay_process.cpp
  scenario.cpp
  simulation.cpp
  store_audit.cpp
  stores.cpp
  upkeep_audit.cpp
  workload.cpp
  write_once_audit.cpp)
waybill_target(waybill_simulation)
target_include_directories(waybill_simulation PUBLIC ..)
target_link_libraries(waybill_simulation PUBLIC waybill::backends)
if(WAYBILL_WITH_MYSQL)
  target_sources(waybill_simulation PRIVATE ../support/mysql_server.cpp ../support/plain_client.cpp)
  target_compile_definitions(waybill_simulation PUBLIC WAYBILL_WITH_MYSQL=1)
endif()

add_executable(waybill_simulate main.cpp)
waybill_target(waybill_simulate)
waybill_quick_to_build(waybill_simulate)
set_target_properties(waybill_simulate PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
target_link_libraries(waybill_simulate PRIVATE waybill_simulation CLI11::CLI11)

waybill_test(simulation LIBS waybill_simulation SOURCES simulation_test.cpp)

# The same simulation on an engine with deliberate faults: copies of these sources, linked in front of the libraries.
set(core_sources breaker.cpp dispatcher.cpp event_repository.cpp lifecycle.cpp relay.cpp retry_policy.cpp
  write_once/new_event_queue.cpp write_once/settlements.cpp write_once/shared.cpp)
set(backend_sources memory/memory_repository.cpp memory/memory_selection.hpp memory/memory_waits.hpp
  sqlite/sqlite_buffer.cpp sqlite/sqlite_claim.cpp sqlite/sqlite_delivery.cpp common/statements.cpp
  sqlite/sqlite_writer.cpp memory/memory_filter.hpp common/claim_passes.cpp)
list(TRANSFORM core_sources PREPEND core/src/)
list(TRANSFORM backend_sources PREPEND backends/src/)
# What is replaced must be an object file of its own in its library.
foreach(module IN ITEMS core backend)
  list(TRANSFORM ${module}_sources PREPEND "${PROJECT_SOURCE_DIR}/" OUTPUT_VARIABLE replaced)
  string(REPLACE backend backends library waybill_${module})
  set_source_files_properties(${replaced} TARGET_DIRECTORY ${library} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
endforeach()
set(mutated "${CMAKE_CURRENT_BINARY_DIR}/mutated")
file(MAKE_DIRECTORY "${mutated}")
set(copies "")
foreach(source IN LISTS core_sources backend_sources)
  get_filename_component(name "${source}" NAME)
  list(APPEND copies "${mutated}/${name}")
endforeach()
file(GLOB queries CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/sql/sqlite/queries/*.sql")
set(originals ${core_sources} ${backend_sources})
list(TRANSFORM originals PREPEND "${PROJECT_SOURCE_DIR}/")
add_custom_command(OUTPUT ${copies} "${mutated}/mutants.inc"
  COMMAND Python3::Interpreter -B "${CMAKE_CURRENT_SOURCE_DIR}/mutants/mutants.py" "${PROJECT_SOURCE_DIR}" "${mutated}"
    ${core_sources} ${backend_sources}
  DEPENDS mutants/mutants.py ${originals} ${queries} VERBATIM)

waybill_test(mutants COST 100 LIBS waybill_simulation SQLiteCpp SOURCES
  mutants/mutants_test.cpp ${copies} "${mutated}/mutants.inc")
target_include_directories(waybill_mutants_tests PRIVATE
  "${mutated}" "${PROJECT_SOURCE_DIR}/core/src" "${PROJECT_SOURCE_DIR}/backends/src"
  "${PROJECT_SOURCE_DIR}/backends/src/memory" $<TARGET_PROPERTY:waybill_sql,INTERFACE_INCLUDE_DIRECTORIES>)
target_compile_options(waybill_mutants_tests PRIVATE -Wno-misleading-indentation)
add_dependencies(waybill_mutants_tests waybill_sql_sqlite)
