add_subdirectory(server)

add_executable(waybill_command
  config/arguments.cpp
  config/command_line.cpp
  config/completion.cpp
  config/config_file.cpp
  config/environment.cpp
  config/filter.cpp
  config/guesses.cpp
  config/help.cpp
  config/route_arguments.cpp
  config/source_list.cpp
  config/store_list.cpp
  config/time_spellings.cpp
  config/toml_text.cpp
  config/variables.cpp
  config/warnings.cpp
  config/weak_security.cpp
  daemon/daemon.cpp
  daemon/listen_check.cpp
  daemon/reload.cpp
  main.cpp
  output/check_report.cpp
  output/daily.cpp
  output/finding_table.cpp
  output/health_report.cpp
  output/json_text.cpp
  output/new_file.cpp
  output/route_json.cpp
  output/text.cpp
  process_memory.cpp
  relay/drain_progress.cpp
  relay/relay_check.cpp
  relay/relay_job.cpp
  relay/relay_report.cpp
  relay/relay_monitoring_scope.cpp
  session.cpp
  stat_after_2038.cpp
  store/store_file.cpp
  store/store_setup.cpp
  verbs/backup.cpp
  verbs/check.cpp
  verbs/consume.cpp
  verbs/control.cpp
  verbs/doctor.cpp
  verbs/init.cpp
  verbs/list.cpp
  verbs/manual.cpp
  verbs/put.cpp
  verbs/relay.cpp
  verbs/retry.cpp
  verbs/rollup.cpp
  verbs/rules.cpp
  verbs/show.cpp
  verbs/stats.cpp
  verbs/upkeep.cpp
  verbs/urls.cpp)
waybill_target(waybill_command)
waybill_quick_to_build(waybill_command)
waybill_lightly_optimised(waybill_command)
set_target_properties(waybill_command PROPERTIES OUTPUT_NAME waybill)
set(commit_source "${CMAKE_CURRENT_BINARY_DIR}/commit.cpp")
add_custom_target(waybill_commit BYPRODUCTS "${commit_source}"
  COMMAND ${CMAKE_COMMAND} "-DSOURCE=${PROJECT_SOURCE_DIR}" "-DOUTPUT=${commit_source}"
    -P "${CMAKE_CURRENT_SOURCE_DIR}/commit.cmake")
add_dependencies(waybill_command waybill_commit)
target_sources(waybill_command PRIVATE "${commit_source}")
set_source_files_properties("${commit_source}" PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
if(WAYBILL_SANITIZE)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_SANITIZED)
endif()
if(WAYBILL_WITH_SERVE)
  target_sources(waybill_command PRIVATE
    api/audit.cpp
    api/content_coding.cpp
    api/control.cpp
    api/ingest.cpp
    api/operate.cpp
    api/pages.cpp
    api/parameters.cpp
    api/read.cpp
    api/service.cpp
    api/survey.cpp
    relay/check_page.cpp
    relay/relay_dashboard.cpp
    relay/relay_monitor.cpp
    verbs/serve.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_SERVE=1)
  waybill_embed(waybill_command api_description.hpp api/openapi.json)
  find_file(WAYBILL_CHART_JS chart.min.js PATHS /usr/share/javascript/chart.js REQUIRED
    DOC "Chart.js 3.9, which the dashboard draws with (Debian: libjs-chart.js)")
  file(GLOB_RECURSE dashboard CONFIGURE_DEPENDS dashboard/*)
  waybill_embed(waybill_command dashboard.hpp ${dashboard} "${WAYBILL_CHART_JS}")
endif()
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_sources(waybill_command PRIVATE
    subscriptions/address.cpp
    subscriptions/fields.cpp
    subscriptions/listing.cpp
    subscriptions/manager.cpp
    subscriptions/report.cpp
    subscriptions/sample.cpp
    verbs/replay.cpp
    verbs/subscriptions.cpp)
  if(WAYBILL_WITH_SERVE)
    target_sources(waybill_command PRIVATE api/subscriptions.cpp)
  endif()
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()
if(WAYBILL_WITH_SETUP)
  target_sources(waybill_command PRIVATE setup/secret_variables.cpp setup/setup_text.cpp verbs/setup.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_SETUP=1)
endif()
if(WAYBILL_WITH_BENCH)
  add_subdirectory(bench)
  target_sources(waybill_command PRIVATE verbs/bench.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_BENCH=1)
  target_link_libraries(waybill_command PRIVATE waybill::bench)
endif()
if(WAYBILL_WITH_HANDLERS)
  target_sources(waybill_command PRIVATE handlers/child_relay.cpp handlers/start_message.cpp handlers/status_responder.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_HANDLERS=1)
  target_link_libraries(waybill_command PRIVATE waybill_service_link)
endif()
if(WAYBILL_WITH_OTLP)
  add_subdirectory(otlp)
  target_link_libraries(waybill_command PRIVATE waybill::otlp)
endif()
if(WAYBILL_WITH_ZMQ)
  target_sources(waybill_command PRIVATE verbs/keygen.cpp verbs/subscribe.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_ZMQ=1)
  target_link_libraries(waybill_command PRIVATE waybill::subscriber)
endif()
if(NOT WAYBILL_WITH_KAFKA)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITHOUT_KAFKA=1)
endif()
if(WAYBILL_WITH_POSTGRES)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_POSTGRES=1)
endif()
if(WAYBILL_WITH_MYSQL)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_MYSQL=1)
endif()
if(WAYBILL_WITH_LOG)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_LOG=1)
endif()
if(WAYBILL_WITH_SQLITE)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_SQLITE=1)
endif()
if(NOT CMAKE_CROSSCOMPILING)
  # The program tells its own options.
  set(manual "${PROJECT_BINARY_DIR}/manual")
  file(MAKE_DIRECTORY "${manual}")
  set(manual_files "${manual}/waybill.1" "${manual}/waybill.bash" "${manual}/_waybill" "${manual}/waybill.fish")
  add_custom_command(OUTPUT ${manual_files}
    COMMAND waybill_command manual > "${manual}/waybill.1"
    COMMAND waybill_command manual --completion > "${manual}/waybill.bash"
    COMMAND waybill_command manual --completion zsh > "${manual}/_waybill"
    COMMAND waybill_command manual --completion fish > "${manual}/waybill.fish"
    DEPENDS waybill_command)
  add_custom_target(waybill_manual ALL DEPENDS ${manual_files})
endif()
if(WAYBILL_SMALL)
  target_sources(waybill_command PRIVATE small/out_of_memory.cpp)
  set_source_files_properties(small/out_of_memory.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_SMALL)
endif()
if(CMAKE_BUILD_TYPE STREQUAL MinSizeRel AND NOT CMAKE_CROSSCOMPILING)
  # 70 KB less. Tried by running, since a linker may pack what its system's loader can't read (before glibc 2.36).
  include(CheckSourceRuns)
  set(CMAKE_REQUIRED_LINK_OPTIONS LINKER:-z,pack-relative-relocs,--fatal-warnings)
  check_source_runs(CXX "int main() {}" WAYBILL_PACKS_RELOCATIONS)
  unset(CMAKE_REQUIRED_LINK_OPTIONS)
  if(WAYBILL_PACKS_RELOCATIONS)
    target_link_options(waybill_command PRIVATE LINKER:-z,pack-relative-relocs)
  endif()
endif()
# The libraries leave the allocator to their host, and sanitizers bring their own.
if(WAYBILL_WITH_MIMALLOC AND NOT WAYBILL_SANITIZE)
  include(CheckCXXSymbolExists)
  check_cxx_symbol_exists(__GLIBC__ cstdlib WAYBILL_HAS_GLIBC)
  find_library(WAYBILL_MIMALLOC_LIBRARY mimalloc DOC "mimalloc (Debian: libmimalloc-dev)")
  find_path(WAYBILL_MIMALLOC_INCLUDE_DIR mimalloc.h)
  if(WAYBILL_HAS_GLIBC AND WAYBILL_MIMALLOC_LIBRARY AND WAYBILL_MIMALLOC_INCLUDE_DIR)
    target_sources(waybill_command PRIVATE allocator.cpp)
    set_source_files_properties(allocator.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON COMPILE_OPTIONS -O2)
    target_include_directories(waybill_command SYSTEM PRIVATE "${WAYBILL_MIMALLOC_INCLUDE_DIR}")
    target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_MIMALLOC)
    # mimalloc has its own `operator new` and `__libc_malloc`. The usual ones must be found first, or it would serve
    # them also where allocator.cpp has chosen glibc. CMake would drop a plain name of these libraries.
    target_link_libraries(waybill_command PRIVATE
      -Wl,-lstdc++,-lc "${WAYBILL_MIMALLOC_LIBRARY}" ${CMAKE_DL_LIBS})
  else()
    message(STATUS "waybill: the command gets the system's allocator; mimalloc is faster (Debian: libmimalloc-dev)")
  endif()
endif()
# Loaded as a library, spdlog takes half a MB of memory for the little that is used of it.
target_link_libraries(waybill_command PRIVATE
  waybill::core waybill::backends waybill::transports waybill::sources waybill::server
  CLI11::CLI11 tomlplusplus::tomlplusplus spdlog::spdlog_header_only nlohmann_json::nlohmann_json)
# All verbs are cold: they leave the work for each event to the libraries, and CLI11 takes long to optimise.
waybill_cold_sources(waybill_command config/ daemon/ handlers/ relay/ setup/ store/ subscriptions verbs/ main.cpp session.cpp
  "api/(audit|control|operate|pages|survey)" "output/(check_report|daily|finding_table|health_report|new_file|route_json)")
if(WAYBILL_WITH_RECONCILE)
  waybill_feature_sources(waybill_command reconcile verbs/reconcile.cpp)
  target_compile_definitions(waybill_command PRIVATE WAYBILL_WITH_RECONCILE=1)
endif()
# As options they stand before the command's own objects, so that the optimised copies of inline functions are kept.
foreach(library IN ITEMS core backends transports)
  target_link_options(waybill_command PRIVATE "$<$<CONFIG:Release>:$<TARGET_OBJECTS:waybill_${library}_hot>>")
endforeach()
