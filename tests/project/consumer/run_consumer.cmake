# Installs a build and moves it elsewhere, then builds and runs programs against it: by find_package and by pkg-config.
# Taken by -D, beside what common.cmake takes:
#   BUILD, FLAGS   waybill's build tree and its compiler flags
cmake_minimum_required(VERSION 3.25)
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")

# What was installed stands alone: nothing in the package points back into the source or build tree.
function(require_relocatable)
  file(GLOB_RECURSE files "${WORK}/prefix/*.cmake" "${WORK}/prefix/*.pc")
  if(NOT files)
    message(FATAL_ERROR "no CMake package was installed under ${WORK}/prefix")
  endif()
  foreach(file IN LISTS files)
    file(READ "${file}" text)
    foreach(tree IN ITEMS "${ROOT}/" "${BUILD}/")
      string(FIND "${text}" "${tree}" position)
      if(NOT position EQUAL -1)
        message(FATAL_ERROR "${file} mentions ${tree}")
      endif()
    endforeach()
  endforeach()
endfunction()

run("${CMAKE_COMMAND}" --install "${BUILD}" --prefix "${WORK}/installed")
file(RENAME "${WORK}/installed" "${WORK}/prefix")
require_relocatable()
run("${CMAKE_COMMAND}" -E compare_files "${ROOT}/LICENSE" "${WORK}/prefix/share/doc/waybill/LICENSE")

run("${CMAKE_COMMAND}" -S "${CMAKE_CURRENT_LIST_DIR}/versions" -B versions -G "${GENERATOR}"
  "-DCMAKE_CXX_COMPILER=${CXX}" "-DCMAKE_PREFIX_PATH=${WORK}/prefix")

build_project("${CMAKE_CURRENT_LIST_DIR}" "-DCMAKE_PREFIX_PATH=${WORK}/prefix" "-DCMAKE_CXX_FLAGS=${FLAGS}")
run("${WORK}/build/consumer" consumer.db)
run("${WORK}/build/unit_test")

file(GLOB_RECURSE pc "${WORK}/prefix/waybill.pc")
cmake_path(GET pc PARENT_PATH pc_folder)
set(ENV{PKG_CONFIG_PATH} "${pc_folder}:$ENV{PKG_CONFIG_PATH}")
foreach(kind cflags libs)
  execute_process(COMMAND pkg-config --${kind} waybill OUTPUT_VARIABLE answer COMMAND_ERROR_IS_FATAL ANY)
  separate_arguments(${kind} UNIX_COMMAND "${FLAGS} ${answer}")
endforeach()
run(${LAUNCHER} "${CXX}" -std=c++20 ${cflags} -c "${ROOT}/tools/examples/first_program.cpp")
# With the consumer, which needs every store and transport, no library may be missing or out of order.
file(GLOB_RECURSE consumer_object "${WORK}/build/main.cpp.o")
run("${CXX}" "${consumer_object}" ${libs} -o consumer)
run("${CXX}" first_program.o ${libs} -o first_program)
require_delivery("${WORK}/first_program")

file(GLOB_RECURSE subscriber_archive "${WORK}/prefix/libwaybill_subscriber.a")
if(subscriber_archive)
  run("${CMAKE_COMMAND}" -S "${CMAKE_CURRENT_LIST_DIR}/subscriber" -B subscriber -G "${GENERATOR}" --no-warn-unused-cli
    "-DCMAKE_CXX_COMPILER=${CXX}" "-DCMAKE_PREFIX_PATH=${WORK}/prefix" "-DCMAKE_CXX_FLAGS=${FLAGS}"
    -DCMAKE_DISABLE_FIND_PACKAGE_SQLiteCpp=ON -DCMAKE_DISABLE_FIND_PACKAGE_CURL=ON)
  run("${CMAKE_COMMAND}" --build subscriber)
  run("${WORK}/subscriber/subscriber")
endif()

# The libraries are those that docs/concepts/consuming.md names.
file(GLOB_RECURSE sources_archive "${WORK}/prefix/libwaybill_sources.a")
if(sources_archive)
  run("${WORK}/build/sources")
  file(GLOB_RECURSE sources_object "${WORK}/build/sources.cpp.o")
  run("${CXX}" "${sources_object}" -lwaybill_sources ${libs} -lcsv -lz -o sources)
  run("${WORK}/sources")
endif()
