# Builds and runs embedded/, which fetches waybill from a git URL. Takes by -D what common.cmake takes.
cmake_minimum_required(VERSION 3.25)
include("${CMAKE_CURRENT_LIST_DIR}/common.cmake")

# A repository of the files as they are now, committed or not; none of the caller's git settings reach it.
set(ENV{GIT_CONFIG_GLOBAL} /dev/null)
foreach(name GIT_DIR GIT_INDEX_FILE GIT_WORK_TREE)
  unset(ENV{${name}})
endforeach()
foreach(entry CMakeLists.txt LICENSE backends core fuzz sql tests tools transports)
  file(COPY "${ROOT}/${entry}" DESTINATION "${WORK}/waybill" PATTERN corpus EXCLUDE)
endforeach()
run(git -C waybill init --quiet --initial-branch main)
run(git -C waybill add .)
run(git -C waybill -c user.name=test -c user.email=test@localhost commit --quiet --message snapshot)

# One translation unit a library: most of the time goes into headers.
build_project("${CMAKE_CURRENT_LIST_DIR}/embedded" "-DREPOSITORY=file://${WORK}/waybill"
  -DCMAKE_UNITY_BUILD_BATCH_SIZE=0)
require_delivery("${WORK}/build/shop")
run("${CMAKE_COMMAND}" -S "${CMAKE_CURRENT_LIST_DIR}/embedded" -B switches -G "${GENERATOR}"
  "-DCMAKE_CXX_COMPILER=${CXX}" "-DREPOSITORY=file://${WORK}/waybill" -DBY_SWITCHES=ON)

run("${CMAKE_COMMAND}" --install build --prefix whole)
if(NOT EXISTS "${WORK}/whole/share/shop/shop.cmake" OR NOT EXISTS "${WORK}/whole/include/waybill/event.hpp")
  message(FATAL_ERROR "the outer project can't export a target that links waybill")
endif()

run("${CMAKE_COMMAND}" -DWAYBILL_INSTALL=OFF build)
run("${CMAKE_COMMAND}" --install build --prefix prefix)
file(GLOB_RECURSE installed RELATIVE "${WORK}/prefix" "${WORK}/prefix/*")
if(NOT installed STREQUAL "bin/shop")
  message(FATAL_ERROR "the outer project installs more than its own program: ${installed}")
endif()
file(GLOB strays "${WORK}/build/waybill*" "${WORK}/build/CPack*" "${WORK}/build/bin")
if(strays)
  message(FATAL_ERROR "written into the outer project's build folder: ${strays}")
endif()
