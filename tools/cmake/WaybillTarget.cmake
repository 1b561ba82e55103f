# What every target of ours has in common. Nothing global: a project that includes us keeps its own flags.

function(waybill_target name)
  target_compile_features(${name} PUBLIC cxx_std_20)
  # The headers take longer to read than the sources themselves: several of these are read as one.
  set_target_properties(${name} PROPERTIES
    UNITY_BUILD ON CXX_EXTENSIONS OFF CXX_VISIBILITY_PRESET hidden POSITION_INDEPENDENT_CODE ON)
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

# In a release build, a target whose code only parses options, prints and calls the libraries. Optimising it fully would
# take longer than building all the libraries.
function(waybill_lightly_optimised name)
  target_compile_options(${name} PRIVATE $<$<CONFIG:Release>:-O1>)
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
