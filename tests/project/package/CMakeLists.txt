# The Debian packages and the container's files, installed and used.
if(TARGET waybill_manual AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_SERVE AND WAYBILL_WITH_BENCH AND NOT WAYBILL_SANITIZE)
  add_test(NAME package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/package_test.sh ${PROJECT_BINARY_DIR})
  set_tests_properties(package PROPERTIES SKIP_REGULAR_EXPRESSION "TEST SKIPPED")
  if(WAYBILL_WITH_HTTP)
    add_test(NAME container COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/container_test.sh ${PROJECT_BINARY_DIR})
  endif()
endif()

# The portable program, which has every store and transport. With the system's Python, like the other tests of servers.
set(is_whole ON)
foreach(part IN ITEMS SQLITE MYSQL POSTGRES HTTP ZMQ SERVE KAFKA AMQP MQTT NATS REDIS)
  if(NOT WAYBILL_WITH_${part})
    set(is_whole OFF)
  endif()
endforeach()
if(is_whole AND WAYBILL_BUILD_COMMAND AND WAYBILL_INSTALL AND NOT WAYBILL_SANITIZE)
  add_custom_target(bundled_packages COMMAND ${PROJECT_SOURCE_DIR}/tools/sysroot --bundled amd64 VERBATIM)
  add_dependencies(test_packages waybill_portable bundled_packages)
  add_test(NAME portable COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/portable_test.py ${PROJECT_BINARY_DIR})
  set_tests_properties(portable PROPERTIES TIMEOUT 1500 COST 100)
endif()

# The Helm chart. The programs of Kubernetes are pinned for amd64.
if(is_whole AND WAYBILL_BUILD_COMMAND AND NOT WAYBILL_SANITIZE AND CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  set(kubernetes ${CMAKE_CURRENT_BINARY_DIR}/kubernetes)
  waybill_packages(package COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/helm/fetch ${kubernetes})
  add_test(NAME helm COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/helm/chart_test.py
    $<TARGET_FILE:waybill_command> ${kubernetes})
  set_tests_properties(helm PROPERTIES TIMEOUT 1500)
else()
  waybill_packages(package)
endif()

# The Conan recipe compiles the libraries once more, so it is tried before a release, and not by ctest.
waybill_python_packages(conan ${CMAKE_CURRENT_BINARY_DIR}/conan)
add_custom_target(conan_trial
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/conan_test.sh ${CMAKE_CURRENT_BINARY_DIR}/conan USES_TERMINAL VERBATIM)
add_dependencies(conan_trial conan_packages)
