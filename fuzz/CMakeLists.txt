# Each target is one program, build/<preset>/fuzz/NAME. In the preset `fuzz` clang's libFuzzer drives it; elsewhere
# driver.cpp does, which tries the corpus and what is near it, so that every build has the same tests.
add_library(waybill_fuzz_engine OBJECT)
waybill_target(waybill_fuzz_engine)
target_link_libraries(waybill_fuzz_engine PUBLIC waybill::core)
if(WAYBILL_SANITIZE MATCHES "fuzzer")
  target_sources(waybill_fuzz_engine PRIVATE libfuzzer.cpp)
  target_link_options(waybill_fuzz_engine PUBLIC -fsanitize=fuzzer)
else()
  target_sources(waybill_fuzz_engine PRIVATE driver.cpp)
endif()
add_custom_target(fuzz_targets)
set_directory_properties(PROPERTIES LABELS fuzz)

# waybill_fuzzer(url LIBS waybill::core …): url.cpp, which begins with the inputs in corpus/url and has the words in
# corpus/url.dict. As a test it runs for two seconds, always with the same chance: what it finds, it finds each time.
function(waybill_fuzzer name)
  cmake_parse_arguments(ARG "" "" "SOURCES;LIBS" ${ARGN})
  set(target waybill_fuzz_${name})
  set(folder "${PROJECT_BINARY_DIR}/fuzz")
  set(corpus "${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name}")
  add_executable(${target} ${name}.cpp ${ARG_SOURCES})
  waybill_target(${target})
  waybill_test_code(${target})
  set_target_properties(${target} PROPERTIES OUTPUT_NAME ${name} RUNTIME_OUTPUT_DIRECTORY "${folder}")
  waybill_test_headers(${target} PRIVATE)
  target_link_libraries(${target} PRIVATE waybill_fuzz_engine ${ARG_LIBS})
  add_dependencies(fuzz_targets ${target})
  file(MAKE_DIRECTORY "${folder}/found/${name}")  # libFuzzer adds what is new to its first folder
  add_test(NAME fuzz.${name}
    COMMAND ${target} -seed=1 -max_total_time=2 -dict=${corpus}.dict -artifact_prefix=${folder}/${name}-
      "${folder}/found/${name}" "${corpus}")
endfunction()

waybill_fuzzer(canary)
set_tests_properties(fuzz.canary PROPERTIES PASS_REGULAR_EXPRESSION "does not hold: there is no bird")

waybill_fuzzer(cloudevent LIBS waybill::backends)
waybill_fuzzer(event_line LIBS waybill::backends)
waybill_fuzzer(json LIBS nlohmann_json::nlohmann_json)
waybill_fuzzer(reason)
waybill_fuzzer(url LIBS waybill::backends waybill::transports)
waybill_fuzzer(values)

# What comes over a network is parsed behind private headers: tests/project/tidy/rules.py names those that fuzz/ may
# include.
if(WAYBILL_WITH_HTTP)
  waybill_fuzzer(http_answer LIBS waybill::transports)
  target_include_directories(waybill_fuzz_http_answer PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
endif()
if(WAYBILL_WITH_LOG AND WAYBILL_WITH_MYSQL)
  foreach(format binlog pgoutput)
    waybill_fuzzer(${format} LIBS waybill::backends)
    target_include_directories(waybill_fuzz_${format} PRIVATE "${PROJECT_SOURCE_DIR}/backends/src")
  endforeach()
endif()
if(TARGET waybill_otlp)
  waybill_fuzzer(otlp LIBS waybill::otlp)
endif()
if(WAYBILL_WITH_ROCKETMQ)
  waybill_fuzzer(rocketmq LIBS waybill::transports)
  target_include_directories(waybill_fuzz_rocketmq PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
endif()
if(WAYBILL_WITH_ZMQ)
  foreach(side publisher subscriber)
    waybill_fuzzer(zmq_${side} LIBS waybill::subscriber)
    target_include_directories(waybill_fuzz_zmq_${side} PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
  endforeach()
endif()

if(WAYBILL_BUILD_COMMAND)
  find_package(CLI11 REQUIRED)
  find_package(tomlplusplus REQUIRED)
  # The command is a program, not a library; these of its files read the configuration.
  set(config_sources config/arguments.cpp config/config_file.cpp config/store_list.cpp config/time_spellings.cpp
    config/variables.cpp
    config/toml_text.cpp output/text.cpp)
  list(TRANSFORM config_sources PREPEND "${PROJECT_SOURCE_DIR}/tools/waybill/")
  add_library(waybill_config_text OBJECT config_text.cpp ${config_sources})
  waybill_target(waybill_config_text)
  waybill_test_code(waybill_config_text)
  target_include_directories(waybill_config_text PUBLIC "${PROJECT_SOURCE_DIR}/tools/waybill")
  target_link_libraries(waybill_config_text
    PUBLIC waybill::backends waybill::transports PRIVATE waybill::sources CLI11::CLI11 tomlplusplus::tomlplusplus)
  waybill_fuzzer(config LIBS waybill_config_text)
  waybill_fuzzer(framing LIBS waybill::sources)
endif()

if(WAYBILL_WITH_SQLITE)
  find_package(SQLiteCpp REQUIRED)
  find_package(rapidcheck REQUIRED)
  if(WAYBILL_BUILD_COMMAND)
    waybill_fuzzer(table LIBS waybill_config_text SQLiteCpp)
  endif()
  waybill_fuzzer(sqlite_file LIBS waybill::backends SQLiteCpp)
  set(contract "${PROJECT_SOURCE_DIR}/tests/stores/contract")
  waybill_fuzzer(commands LIBS waybill::backends waybill_manual_store SQLiteCpp nlohmann_json::nlohmann_json rapidcheck
    SOURCES ${contract}/describe.cpp ${contract}/random_commands.cpp ${contract}/store_under_test.cpp ${contract}/twins.cpp)
  target_compile_definitions(waybill_fuzz_commands PRIVATE WAYBILL_WITH_SQLITE=1)
endif()
