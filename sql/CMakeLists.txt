# SQL texts as a header-only target: waybill::sql, #include "waybill_sql_<dialect>.hpp".
add_library(waybill_sql INTERFACE)
add_library(waybill::sql ALIAS waybill_sql)
target_include_directories(waybill_sql INTERFACE "${CMAKE_CURRENT_BINARY_DIR}")

foreach(dialect sqlite mysql postgres)
  file(GLOB_RECURSE files CONFIGURE_DEPENDS ${dialect}/*.sql common/*.sql)
  set(header "${CMAKE_CURRENT_BINARY_DIR}/waybill_sql_${dialect}.hpp")
  set(packed OFF)
  if(WAYBILL_SMALL AND dialect STREQUAL sqlite)
    set(packed ON)
  endif()
  add_custom_command(OUTPUT "${header}"
    COMMAND ${CMAKE_COMMAND} -DDIALECT=${dialect} -DDIR=${CMAKE_CURRENT_SOURCE_DIR}/${dialect} -DOUT=${header}
            -DPACKED=${packed} -P ${PROJECT_SOURCE_DIR}/tools/cmake/embed_sql.cmake
    DEPENDS ${files} ${PROJECT_SOURCE_DIR}/tools/cmake/embed_sql.cmake VERBATIM)
  add_custom_target(waybill_sql_${dialect} DEPENDS "${header}")
  add_dependencies(waybill_sql waybill_sql_${dialect})
  add_dependencies(waybill_generated_headers waybill_sql_${dialect})
endforeach()
