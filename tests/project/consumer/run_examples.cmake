# Installs a build, then builds and tests the projects that name its components: the examples, and components/.
# Taken by -D, beside what common.cmake takes:
#   BUILD, FLAGS   waybill's build tree and its compiler flags
#   BY_COMPONENT   its option WAYBILL_LINK_BY_COMPONENT
#   MYSQL_MAKER    whose client library it has
cmake_minimum_required(VERSION 3.25)
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")

run("${CMAKE_COMMAND}" --install "${BUILD}" --prefix "${WORK}/prefix")
set(configure "${CMAKE_COMMAND}" -G "${GENERATOR}" --no-warn-unused-cli "-DCMAKE_CXX_COMPILER=${CXX}"
  "-DCMAKE_CXX_COMPILER_LAUNCHER=${LAUNCHER}" "-DCMAKE_CXX_FLAGS=${FLAGS}" "-DCMAKE_PREFIX_PATH=${WORK}/prefix")

file(GLOB projects "${ROOT}/tools/examples/*/CMakeLists.txt")
list(TRANSFORM projects REPLACE "/CMakeLists.txt$" "")
foreach(project IN ITEMS "${CMAKE_CURRENT_LIST_DIR}/components" ${projects})
  cmake_path(GET project FILENAME name)
  run(${configure} -S "${project}" -B ${name} -DBY_COMPONENT=${BY_COMPONENT})
  run("${CMAKE_COMMAND}" --build ${name} --parallel 2)
  run("${CMAKE_CTEST_COMMAND}" --test-dir ${name} --output-on-failure --no-tests=error)
endforeach()

# The other maker's client library is explained, and stops only a program that links the MySQL store.
file(WRITE "${WORK}/other/mysql.h" "")
if(MYSQL_MAKER STREQUAL "Oracle")
  file(WRITE "${WORK}/other/mariadb_version.h" "")
endif()
file(WRITE "${WORK}/other/mysqlclient.pc" "Name: other\nDescription: other\nVersion: 9\nCflags: -I${WORK}/other\n")
set(ENV{PKG_CONFIG_PATH} "${WORK}/other:$ENV{PKG_CONFIG_PATH}")
list(APPEND configure -S "${CMAKE_CURRENT_LIST_DIR}/mysql_client" -B "${WORK}/mysql_client")
run(${configure} -DLINKED=core)
foreach(target IN ITEMS mysql waybill)
  execute_process(COMMAND ${configure} -DLINKED=${target} RESULT_VARIABLE status ERROR_VARIABLE said)
  if(status EQUAL 0 OR NOT said MATCHES "was built with ${MYSQL_MAKER}'s.*needs_the_client_library_of")
    message(FATAL_ERROR "with the wrong client library, waybill::${target} gave ${status} and: ${said}")
  endif()
endforeach()
