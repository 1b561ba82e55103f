# The documentation is run as written: C++ blocks become programs, and each page a test.
find_package(SQLiteCpp REQUIRED)
set(npm_cache "${CMAKE_CURRENT_BINARY_DIR}/npm/cache")

add_custom_target(readme_programs)
function(readme_program name)
  add_executable(${name} "${CMAKE_CURRENT_BINARY_DIR}/${name}.cpp")
  waybill_target(${name})
  waybill_test_code(${name} -UNDEBUG)  # Examples of tests use assert().
  add_dependencies(readme_programs ${name})
  target_link_libraries(${name} PRIVATE waybill::sources waybill::waybill SQLiteCpp nlohmann_json::nlohmann_json)
endfunction()

# The further arguments are the kinds of the private servers that the page starts.
function(readme_page name page)
  set(run python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/run_blocks.py ${page} $<TARGET_FILE_DIR:waybill_command>)
  set(language ${name})
  if(name STREQUAL "order-timeout")
    set(language java)
  endif()
  if(NOT language IN_LIST client_languages)
    add_test(NAME readme.${name} COMMAND ${run})
    set_tests_properties(readme.${name} PROPERTIES ENVIRONMENT "npm_config_offline=true;npm_config_cache=${npm_cache}")
  elseif(TARGET clients_packages)
    add_test(NAME readme.${name}
      COMMAND ${PROJECT_SOURCE_DIR}/tests/integration/clients/${language}/run offline ${client_work}/${language} ${run})
    # Java's pages install the jar into one Maven repository.
    set_tests_properties(readme.${name} PROPERTIES COST 50 RESOURCE_LOCK readme_${language})
  else()
    return()
  endif()
  set_tests_properties(readme.${name} PROPERTIES TIMEOUT 900)
  if(ARGN)
    set_tests_properties(readme.${name} PROPERTIES COST 100)
  endif()
  if("mysql9" IN_LIST ARGN)
    set_tests_properties(readme.${name} PROPERTIES LABELS mysql9)
  endif()
endfunction()

file(GLOB pages CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/README.md" "${PROJECT_SOURCE_DIR}/docs/*.md"
  "${PROJECT_SOURCE_DIR}/docs/*/*.md")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${pages} addresses.py blocks.py prepare.py transcripts.py)
execute_process(COMMAND ${Python3_EXECUTABLE} -B -m tests.project.readme.prepare ${CMAKE_CURRENT_BINARY_DIR}
  WORKING_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE calls COMMAND_ERROR_IS_FATAL ANY)
cmake_language(EVAL CODE "${calls}")

# What the webhook example installs comes out of a cache that is filled beforehand.
set(webhooks "${PROJECT_SOURCE_DIR}/docs/reference/http.md")
file(STRINGS "${webhooks}" npm_install REGEX "^npm install ")
separate_arguments(npm_install)
add_custom_command(OUTPUT npm/package.json DEPENDS "${webhooks}"
  COMMAND ${npm_install} --prefer-offline --prefix npm --cache "${npm_cache}")
waybill_packages(readme DEPENDS npm/package.json)

add_test(NAME readme.generated
  COMMAND Python3::Interpreter -B ${PROJECT_SOURCE_DIR}/tools/dev/reference --check $<TARGET_FILE:waybill_command>)
add_test(NAME readme.runner COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/runner_test.py)
add_test(NAME readme.links COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/check_links.py)
waybill_quick(readme.generated readme.runner readme.links)
if(WAYBILL_INSTALL)
  add_test(NAME readme.headers COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/check_installed_headers.py
    ${CMAKE_COMMAND} ${PROJECT_BINARY_DIR})
  waybill_quick(readme.headers)
endif()
