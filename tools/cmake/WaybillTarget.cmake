# What every target of ours has in common. Nothing global: a project that includes us keeps its own flags.

function(waybill_target name)
  target_compile_features(${name} PUBLIC cxx_std_20)
  # The headers take longer to read than the sources themselves: several of these are read as one.
  set_target_properties(${name} PROPERTIES
    UNITY_BUILD ${WAYBILL_UNITY_BUILD} CXX_EXTENSIONS OFF CXX_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)
  # For "MODULE/internal/NAME.hpp". It is private, so that no program of a user's sees these headers.
  target_include_directories(${name} PRIVATE "${PROJECT_SOURCE_DIR}")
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

# Adds FOLDER/NAME.cpp for each name. Events pass through the HOT ones. The COLD ones do nothing for each event: they
# read options, change schemas, or report. A name that begins with a store's is left out with that store, and `remote_`
# stands for both servers.
function(waybill_sources target folder)
  cmake_parse_arguments(ARG "" "" "HOT;COLD" ${ARGN})
  foreach(name IN LISTS ARG_HOT ARG_COLD)
    if((name MATCHES "^sqlite_" AND NOT WAYBILL_WITH_SQLITE) OR (name MATCHES "^mysql_" AND NOT WAYBILL_WITH_MYSQL)
       OR (name MATCHES "^postgres_" AND NOT WAYBILL_WITH_POSTGRES)
       OR (name MATCHES "^remote_" AND NOT WAYBILL_WITH_MYSQL AND NOT WAYBILL_WITH_POSTGRES))
      continue()
    endif()
    cmake_path(SET source NORMALIZE "${folder}/${name}.cpp")
    target_sources(${target} PRIVATE ${source})
    if(name IN_LIST ARG_COLD)
      set_property(TARGET ${target} APPEND PROPERTY WAYBILL_COLD_SOURCES ${source})
    endif()
  endforeach()
endfunction()

# The target's cold sources are hardly optimised. The others become the object library NAME_hot, which is linked first,
# because a linker keeps the first copy of each inline function. Call it when the target is complete.
function(waybill_split_hot_and_cold name)
  get_target_property(hot ${name} SOURCES)
  get_target_property(cold ${name} WAYBILL_COLD_SOURCES)
  list(REMOVE_ITEM hot ${cold})
  waybill_objects_like(${name} ${name}_hot ${hot})
  target_compile_options(${name} PRIVATE $<$<CONFIG:Release>:-Og>)
  set_property(TARGET ${name} PROPERTY SOURCES $<TARGET_OBJECTS:${name}_hot> ${cold})
  get_target_property(batch ${name} UNITY_BUILD_BATCH_SIZE)
  waybill_even_units(${name}_hot ${batch})
  math(EXPR batch "${batch} * 2")  # Cold sources take less time each.
  waybill_even_units(${name} ${batch})
endfunction()

# Adds FOLDER/NAME.cpp for each name as the unit NAME_PART, which a program links only if it calls it, and whose switch
# does not regroup the target's other units. Call it after waybill_split_hot_and_cold(); they are optimised as cold.
function(waybill_own_unit name part folder)
  list(TRANSFORM ARGN REPLACE ".+" "${folder}/\\0.cpp")
  waybill_objects_like(${name} ${name}_${part} ${ARGN})
  target_sources(${name} PRIVATE $<TARGET_OBJECTS:${name}_${part}>)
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
