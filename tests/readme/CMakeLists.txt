# The README is run as written: its C++ blocks become programs, its commands a test.
set(readme "${PROJECT_SOURCE_DIR}/README.md")
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${readme}")
execute_process(
  COMMAND ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/extract_cpp.py ${readme} ${CMAKE_CURRENT_BINARY_DIR}
  OUTPUT_VARIABLE sources OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
string(REPLACE "\n" ";" sources "${sources}")

find_package(SQLiteCpp REQUIRED)
foreach(source IN LISTS sources)
  get_filename_component(name "${source}" NAME_WE)
  add_executable(readme_${name} "${source}")
  waybill_target(readme_${name})
  target_link_libraries(readme_${name} PRIVATE waybill::core waybill::backends waybill::transports SQLiteCpp)
endforeach()

# What the blocks install comes out of a cache that is filled beforehand.
set(npm_cache "${CMAKE_CURRENT_BINARY_DIR}/npm/cache")
file(STRINGS "${readme}" npm_install REGEX "^npm install ")
separate_arguments(npm_install)
add_custom_command(OUTPUT npm/package.json DEPENDS "${readme}"
  COMMAND ${npm_install} --prefer-offline --prefix npm --cache "${npm_cache}")
add_custom_target(readme_packages DEPENDS npm/package.json)
add_dependencies(test_packages readme_packages)

add_test(NAME readme
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/run_blocks.py ${readme} $<TARGET_FILE_DIR:waybill_command>)
set_tests_properties(readme PROPERTIES ENVIRONMENT "npm_config_offline=true;npm_config_cache=${npm_cache}" COST 50)
add_test(NAME readme.tables
  COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/check_tables.py ${readme} $<TARGET_FILE:waybill_command>)
