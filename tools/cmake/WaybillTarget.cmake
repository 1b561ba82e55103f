# What every target of ours has in common. Nothing global: a project that includes us keeps its own flags.

function(waybill_target name)
  target_compile_features(${name} PUBLIC cxx_std_20)
  # The headers take longer to read than the sources themselves: several of these are read as one.
  set_target_properties(${name} PROPERTIES
    UNITY_BUILD ${WAYBILL_UNITY_BUILD} CXX_EXTENSIONS OFF CXX_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)
  if(WAYBILL_STRICT)
    target_compile_options(${name} PRIVATE
      -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wnon-virtual-dtor -Wold-style-cast -Woverloaded-virtual -Werror)
  endif()
  target_compile_options(${name} PRIVATE
    # What a source keeps for itself is in no header, though GCC finds it in an included file.
    $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage>
    # GCC 12 sees overlapping copies inside std::string's own operator+ (GCC bug 105651).
    $<$<CXX_COMPILER_ID:GNU>:-Wno-restrict>)
  if(WAYBILL_SANITIZE)
    target_compile_options(${name} PRIVATE
      -fsanitize=${WAYBILL_SANITIZE} -fno-omit-frame-pointer -fno-sanitize-recover=all)
    target_link_options(${name} PUBLIC -fsanitize=${WAYBILL_SANITIZE})
  endif()
endfunction()

# In builds for tests, a target that takes longer to optimise than tests spend in it.
function(waybill_quick_to_build name)
  if(CMAKE_BUILD_TYPE STREQUAL Debug OR WAYBILL_SANITIZE MATCHES "^(address|thread)")
    target_compile_options(${name} PRIVATE -O0)
  endif()
endfunction()

# Optimising takes most of a release build's time, so it is spent where events pass. This is for a target that only
# hands events to the libraries.
function(waybill_lightly_optimised name)
  target_compile_options(${name} PRIVATE $<$<CONFIG:Release>:-O1>)
endfunction()

# Divides the target's sources into unity units of at most `most` sources; with 0 they are one unit. The units are of
# like size, because a change to one source compiles its whole unit.
function(waybill_even_units name most)
  get_target_property(sources ${name} SOURCES)
  list(FILTER sources INCLUDE REGEX "[.]cpp$")
  list(LENGTH sources count)
  if(most GREATER 0 AND count GREATER 0)
    math(EXPR units "(${count} + ${most} - 1) / ${most}")
    math(EXPR most "(${count} + ${units} - 1) / ${units}")
  endif()
  set_target_properties(${name} PROPERTIES UNITY_BUILD_BATCH_SIZE ${most})
endfunction()

# Makes the object library `part` of the further arguments, with the settings that the target has so far.
function(waybill_objects_like name part)
  add_library(${part} OBJECT ${ARGN})
  waybill_target(${part})
  foreach(property COMPILE_DEFINITIONS COMPILE_OPTIONS INCLUDE_DIRECTORIES LINK_LIBRARIES)
    get_property(values TARGET ${name} PROPERTY ${property})
    set_property(TARGET ${part} PROPERTY ${property} ${values})
  endforeach()
  get_property(folders TARGET ${name} PROPERTY INCLUDE_DIRECTORIES)
  foreach(folder IN LISTS folders)
    string(FIND "${folder}" "${PROJECT_SOURCE_DIR}" own)
    if(own EQUAL -1)  # Our warnings are not for the headers of others.
      target_include_directories(${part} SYSTEM PRIVATE "${folder}")
    endif()
  endforeach()
  get_property(prerequisites TARGET ${name} PROPERTY MANUALLY_ADDED_DEPENDENCIES)
  if(prerequisites)
    add_dependencies(${part} ${prerequisites})
  endif()
endfunction()

# The target's sources whose paths match one of the regular expressions do nothing for each event: they read options,
# change schemas, or report. They are hardly optimised. The others become the object library NAME_hot, which is linked
# first, because a linker keeps the first copy of each inline function. Call it when the target is complete.
function(waybill_cold_sources name)
  get_target_property(hot ${name} SOURCES)
  list(JOIN ARGN "|" pattern)
  set(cold "")
  foreach(source IN LISTS hot)
    string(REPLACE "${PROJECT_SOURCE_DIR}" "" path "${source}")
    if(path MATCHES "${pattern}" AND path MATCHES "[.]cpp$")
      list(APPEND cold "${source}")
      list(REMOVE_ITEM hot "${source}")
    endif()
  endforeach()
  waybill_objects_like(${name} ${name}_hot ${hot})
  target_compile_options(${name} PRIVATE $<$<CONFIG:Release>:-Og>)
  set_property(TARGET ${name} PROPERTY SOURCES $<TARGET_OBJECTS:${name}_hot> ${cold})
  get_target_property(batch ${name} UNITY_BUILD_BATCH_SIZE)
  waybill_even_units(${name}_hot ${batch})
  math(EXPR batch "${batch} * 2")  # Cold sources take less time each.
  waybill_even_units(${name} ${batch})
endfunction()

# Adds a feature's sources as a unit of their own, so that its switch does not regroup the target's other units. Call it
# after waybill_cold_sources(); they are optimised like the cold ones.
function(waybill_feature_sources name feature)
  waybill_objects_like(${name} ${name}_${feature} ${ARGN})
  target_sources(${name} PRIVATE $<TARGET_OBJECTS:${name}_${feature}>)
endfunction()

# Adds FOLDER/NAME.cpp for each name.
function(waybill_sources_in target folder)
  list(TRANSFORM ARGN REPLACE ".+" "${folder}/\\0.cpp")
  target_sources(${target} PRIVATE ${ARGN})
endfunction()

# A module's library: waybill_<name>, alias waybill::<name>, public headers in include/.
function(waybill_library name)
  cmake_parse_arguments(ARG "" "" "SOURCES" ${ARGN})
  add_library(waybill_${name} STATIC ${ARG_SOURCES})
  add_library(waybill::${name} ALIAS waybill_${name})
  waybill_target(waybill_${name})
  set_target_properties(waybill_${name} PROPERTIES EXPORT_NAME ${name})
  if(EXISTS "${CMAKE_CURRENT_SOURCE_DIR}/include")
    target_include_directories(waybill_${name} PUBLIC $<BUILD_INTERFACE:${CMAKE_CURRENT_SOURCE_DIR}/include>)
  endif()
  if(NOT PROJECT_IS_TOP_LEVEL)
    # As when installed: an outer project's warnings are not for our headers.
    set_target_properties(waybill_${name} PROPERTIES SYSTEM ON)
  endif()
endfunction()
