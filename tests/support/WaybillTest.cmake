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

# virtual_time.hpp. As objects, since nothing refers to the replaced functions by a name that only they have.
add_library(waybill_virtual_time OBJECT
  ${CMAKE_CURRENT_LIST_DIR}/virtual_time/replacements.cpp ${CMAKE_CURRENT_LIST_DIR}/virtual_time/scheduler.cpp)
waybill_target(waybill_virtual_time)
target_compile_options(waybill_virtual_time PRIVATE -O2 -fno-sanitize=all)
target_include_directories(waybill_virtual_time PRIVATE "${CMAKE_CURRENT_LIST_DIR}/..")
target_link_libraries(waybill_virtual_time PUBLIC ${CMAKE_DL_LIBS})

# With this, the engine checks its invariants.
add_library(waybill_invariants OBJECT ${CMAKE_CURRENT_LIST_DIR}/invariants.cpp)
waybill_target(waybill_invariants)

# manual_store.hpp: the manual's program with the example store, without its main().
set(page "${PROJECT_SOURCE_DIR}/docs/reference/extending.md")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${page}")
file(READ "${page}" text)
if(NOT text MATCHES "```cpp\n([^`]*class VectorStore[^`]*)\nint main")
  message(FATAL_ERROR "${page} has no program with the class VectorStore")
endif()
set(example "${CMAKE_MATCH_1}")
file(CONFIGURE OUTPUT manual_store.cpp CONTENT "@example@" @ONLY)
add_library(waybill_manual_store STATIC "${CMAKE_CURRENT_BINARY_DIR}/manual_store.cpp")
waybill_target(waybill_manual_store)
waybill_lightly_optimised(waybill_manual_store)
target_link_libraries(waybill_manual_store PUBLIC waybill::backends)
target_include_directories(waybill_manual_store PRIVATE "${PROJECT_SOURCE_DIR}/transports/include")  # for waybill.hpp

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

# Code that only tests run is not worth optimising: what is tested is optimised in its own library. Its paths are
# relative, so that the compiler's cache serves every copy of the tree.
function(waybill_test_code target)
  target_compile_options(${target} PRIVATE -O0 ${ARGN} "-fmacro-prefix-map=${PROJECT_SOURCE_DIR}/=")
endfunction()

# A header of the tests is included by its subject, whatever the kind: "contract/twins.hpp", "support/catch.hpp".
function(waybill_test_headers target scope)
  set(tests "${PROJECT_SOURCE_DIR}/tests")
  target_include_directories(${target} ${scope}
    "${tests}" "${tests}/unit" "${tests}/stores" "${tests}/command" "${tests}/trials")
endfunction()

# The programs that the tests with the label `quick` need.
add_custom_target(quick_tests)
if(TARGET waybill_command)
  add_dependencies(quick_tests waybill_command)
endif()

# Gives tests of this folder the label `quick`, which is what `tools/test` runs unless it is told otherwise.
function(waybill_quick)
  set_property(TEST ${ARGN} APPEND PROPERTY LABELS quick)
endfunction()

# All that a subject's tests need from the network is fetched by the target SUBJECT_packages, before they run.
add_custom_target(test_packages)
function(waybill_packages subject)
  add_custom_target(${subject}_packages ${ARGN})
  add_dependencies(test_packages ${subject}_packages)
endfunction()

# The packages of this folder's package-lock.json, into `folder`.
function(waybill_npm_packages subject folder)
  waybill_packages(${subject} COMMAND ${CMAKE_COMMAND} -DFROM=${CMAKE_CURRENT_SOURCE_DIR} -DTO=${folder}
    -P ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/install_packages.cmake)
endfunction()

# The packages of this folder's requirements.txt, into `folder`.
function(waybill_python_packages subject folder)
  add_custom_command(OUTPUT ${folder}/installed DEPENDS requirements.txt
    COMMAND Python3::Interpreter -m pip install --quiet --upgrade --target ${folder}
      -r ${CMAKE_CURRENT_SOURCE_DIR}/requirements.txt
    COMMAND ${CMAKE_COMMAND} -E touch ${folder}/installed)
  waybill_packages(${subject} DEPENDS ${folder}/installed)
endfunction()

# Makes the cases of waybill_NAME_tests that match Catch2's filter SPEC known to ctest, as `NAME.<name of the case>`.
# With a DATABASE they run on that one alone, and its name is added to theirs. Those with a COST begin early.
function(waybill_cases name)
  cmake_parse_arguments(ARG "QUICK" "SPEC;DATABASE;TIMEOUT;COST" "" ${ARGN})
  if(NOT ARG_TIMEOUT)
    set(ARG_TIMEOUT 600)
  endif()
  set(options TEST_PREFIX "${name}." TEST_SPEC ${ARG_SPEC})
  set(properties TIMEOUT ${ARG_TIMEOUT} SKIP_REGULAR_EXPRESSION "TEST.SKIPPED:")  # skip.hpp
  if(ARG_DATABASE)
    # Catch2's script tells two lists of one program apart by their arguments.
    list(APPEND options TEST_SUFFIX .${ARG_DATABASE} EXTRA_ARGS --name ${ARG_DATABASE})
    list(APPEND properties ENVIRONMENT WAYBILL_TEST_DATABASE=${ARG_DATABASE})
  endif()
  if(ARG_QUICK)
    list(APPEND properties LABELS quick)
    add_dependencies(quick_tests waybill_${name}_tests)
  elseif(ARG_DATABASE STREQUAL "mysql9")
    list(APPEND properties LABELS mysql9)  # for --without-mysql9
  endif()
  if(ARG_COST)
    list(APPEND properties COST ${ARG_COST})
  endif()
  catch_discover_tests(waybill_${name}_tests ${options} PROPERTIES ${properties})
endfunction()

# The program waybill_NAME_tests in build/<preset>/tests.
function(waybill_test_program name)
  cmake_parse_arguments(ARG "" "" "SOURCES;LIBS" ${ARGN})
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
  waybill_test_code(${target})
  waybill_link_hot_templates(${target})
  # No try block for each assertion, and Catch2's and rapidcheck's templates once for many sources.
  target_compile_definitions(${target} PRIVATE CATCH_CONFIG_FAST_COMPILE)
  set_target_properties(${target} PROPERTIES UNITY_BUILD_BATCH_SIZE 48)
  set_target_properties(${target} PROPERTIES RUNTIME_OUTPUT_DIRECTORY "${PROJECT_BINARY_DIR}/tests")
  waybill_test_headers(${target} PRIVATE)
  target_link_libraries(${target} PRIVATE ${ARG_LIBS} waybill_invariants waybill_test_main rapidcheck)
endfunction()

# waybill_test(core QUICK SOURCES a_test.cpp … LIBS waybill::core …): a program and all its cases. With QUICK they are
# quick, and with `QUICK_UNLESS "[slow]"` those that lack the tag. TIMEOUT and COST go to waybill_cases().
function(waybill_test name)
  cmake_parse_arguments(ARG "QUICK" "QUICK_UNLESS;TIMEOUT;COST" "SOURCES;LIBS" ${ARGN})
  waybill_test_program(${name} SOURCES ${ARG_SOURCES} LIBS ${ARG_LIBS})
  set(limits TIMEOUT ${ARG_TIMEOUT} COST ${ARG_COST})
  if(ARG_QUICK_UNLESS)
    waybill_cases(${name} QUICK SPEC "~${ARG_QUICK_UNLESS}" ${limits})
    waybill_cases(${name} SPEC "${ARG_QUICK_UNLESS}" ${limits})
  elseif(ARG_QUICK)
    waybill_cases(${name} QUICK ${limits})
  else()
    waybill_cases(${name} ${limits})
  endif()
endfunction()
