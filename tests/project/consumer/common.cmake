# What the scripts that use waybill from outside share. Taken by -D:
#   ROOT                       waybill's source tree
#   WORK                       a folder to work in, emptied first
#   GENERATOR, CXX, LAUNCHER   as waybill itself was built
file(REMOVE_RECURSE "${WORK}")
file(MAKE_DIRECTORY "${WORK}")

function(run)
  execute_process(COMMAND ${ARGN} WORKING_DIRECTORY "${WORK}" COMMAND_ECHO STDOUT COMMAND_ERROR_IS_FATAL ANY)
endfunction()

# Into WORK/build. Without a build type nothing is optimised, which compiles fastest.
function(build_project source)
  run("${CMAKE_COMMAND}" -S "${source}" -B build -G "${GENERATOR}" "-DCMAKE_CXX_COMPILER=${CXX}"
    "-DCMAKE_CXX_COMPILER_LAUNCHER=${LAUNCHER}" -DCMAKE_BUILD_TYPE= ${ARGN})
  run("${CMAKE_COMMAND}" --build build --parallel 2)
endfunction()

# Each run of tools/examples/first_program.cpp delivers its own event and no other.
function(require_delivery program)
  foreach(file "a new file" "the same file again")
    execute_process(COMMAND "${program}" WORKING_DIRECTORY "${WORK}" OUTPUT_VARIABLE said ERROR_VARIABLE said
      RESULT_VARIABLE status)
    if(NOT status EQUAL 0 OR NOT said STREQUAL "Ada has placed an order\n")
      message(FATAL_ERROR "on ${file}, ${program} ended with ${status} and said: ${said}")
    endif()
  endforeach()
endfunction()
