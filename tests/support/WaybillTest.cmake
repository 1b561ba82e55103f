# Catch2 and rapidcheck for every folder of tests, and waybill_test().
find_package(Catch2 REQUIRED)
find_package(rapidcheck REQUIRED)
include(Catch)

# Catch2 v2 has no library with a main(); compiling its own takes long, so all programs share this one.
if(Catch2_VERSION VERSION_LESS 3)
  add_library(waybill_test_main STATIC ${CMAKE_CURRENT_LIST_DIR}/main.cpp)
  target_compile_features(waybill_test_main PUBLIC cxx_std_20)
  target_compile_options(waybill_test_main PRIVATE -O0)
  target_link_libraries(waybill_test_main PUBLIC Catch2::Catch2)
else()
  add_library(waybill_test_main INTERFACE)
  target_link_libraries(waybill_test_main INTERFACE Catch2::Catch2WithMain)
endif()

add_library(waybill_hot_templates OBJECT ${CMAKE_CURRENT_LIST_DIR}/hot_templates.cpp)
waybill_target(waybill_hot_templates)
target_compile_options(waybill_hot_templates PRIVATE -O2)
target_link_libraries(waybill_hot_templates PRIVATE nlohmann_json::nlohmann_json)

# For a program that is built with -O0. As an option, since options stand before the program's own objects.
function(waybill_link_hot_templates target)
  target_link_options(${target} PRIVATE $<TARGET_OBJECTS:waybill_hot_templates>)
  add_dependencies(${target} waybill_hot_templates)
endfunction()
if(TARGET waybill_command)
  get_target_property(command_options waybill_command COMPILE_OPTIONS)
  if(-O0 IN_LIST command_options)
    waybill_link_hot_templates(waybill_command)
  endif()
endif()

# All that tests need from the network is fetched by this target, before they run.
add_custom_target(test_packages)

# The packages of this folder's package-lock.json, into `folder`.
function(waybill_npm_packages name folder)
  add_custom_target(${name}_packages COMMAND ${CMAKE_COMMAND} -DFROM=${CMAKE_CURRENT_SOURCE_DIR} -DTO=${folder}
    -P ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/install_packages.cmake)
  add_dependencies(test_packages ${name}_packages)
endfunction()

# waybill_test(core SOURCES a_test.cpp … LIBS waybill::core …): the program waybill_core_tests in build/<preset>/tests,
# each of its test cases known to ctest as `core.<name of the case>`. Those with a COST take long and begin early.
function(waybill_test name)
  cmake_parse_arguments(ARG "" "TIMEOUT;COST" "SOURCES;LIBS" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 600)
  endif()
  set(target waybill_${name}_tests)
  add_executable(${target} ${ARG_SOURCES})
  waybill_target(${target})
  if(WAYBILL_SANITIZE)
    target_compile_definitions(${target} PRIVATE WAYBILL_SANITIZED)
  endif()
  if(WAYBILL_SANITIZE MATCHES "^address" AND CMAKE_CXX_COMPILER_ID STREQUAL Clang)
    # A quarter less to compile. The libraries under test keep every check.
    target_compile_options(${target} PRIVATE -fno-sanitize=undefined -fsanitize-address-outline-instrumentation
      -fsanitize-address-use-after-return=never)
  endif()
  # rapidcheck's templates take minutes to optimise and gain nothing: what is tested is optimised in its own library.
  target_compile_options(${target} PRIVATE -O0)
  waybill_link_hot_templates(${target})
  # No try block for each assertion, and Catch2's and rapidcheck's templates once for many sources.
  target_compile_definitions(${target} PRIVATE CATCH_CONFIG_FAST_COMPILE)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_BATCH_SIZE 48)
  set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
  target_include_directories(${target} PRIVATE "${CMAKE_CURRENT_FUNCTION_LIST_DIR}/..")
  target_link_libraries(${target} PRIVATE ${ARG_LIBS} waybill_test_main rapidcheck)
  set(properties TIMEOUT ${ARG_TIMEOUT} SKIP_REGULAR_EXPRESSION "TEST.SKIPPED:")  # skip.hpp
  if(ARG_COST)
    list(APPEND properties COST ${ARG_COST})
  endif()
  if(Catch2_VERSION VERSION_LESS 3)
    catch_discover_tests(${target} TEST_PREFIX "${name}." PROPERTIES ${properties})
  else()
    catch_discover_tests(${target} TEST_PREFIX "${name}." DISCOVERY_MODE PRE_TEST PROPERTIES ${properties})
  endif()
endfunction()
