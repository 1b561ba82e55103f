set(WAYBILL_EMBED_SCRIPT "${CMAKE_CURRENT_LIST_DIR}/embed_files.cmake")

# Texts (UTF-8) that the target carries: with waybill_embed(program pages.hpp index.html) its sources include
# "pages.hpp", which has the text as waybill::embedded::index_html, and all names with their texts as pages_files.
function(waybill_embed target header)
  set(files "")
  foreach(file IN LISTS ARGN)
    get_filename_component(file "${file}" ABSOLUTE)
    list(APPEND files "${file}")
  endforeach()
  set(folder "${CMAKE_CURRENT_BINARY_DIR}/embedded")
  add_custom_command(OUTPUT "${folder}/${header}"
    COMMAND ${CMAKE_COMMAND} "-DOUT=${folder}/${header}" "-DFILES=${files}" -P "${WAYBILL_EMBED_SCRIPT}"
    DEPENDS ${files} "${WAYBILL_EMBED_SCRIPT}" VERBATIM)
  add_custom_target(${target}_${header} DEPENDS "${folder}/${header}")
  add_dependencies(${target} ${target}_${header})
  add_dependencies(waybill_generated_headers ${target}_${header})
  target_include_directories(${target} PRIVATE "${folder}")
endfunction()
