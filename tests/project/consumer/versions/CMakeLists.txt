# Which requests an installed waybill satisfies. Configured by run_consumer.cmake, and never built.
cmake_minimum_required(VERSION 3.25)
project(waybill_versions LANGUAGES CXX)

foreach(version 0.1 0.1.0 0.2 0.3 0.4 0.5 0.6)
  find_package(waybill ${version} REQUIRED)
endforeach()
set(installed "${waybill_VERSION}")

find_package(PkgConfig REQUIRED)
pkg_check_modules(by_pkg_config REQUIRED waybill=${installed})

foreach(version 0.99 1)
  find_package(waybill ${version} QUIET)
  if(waybill_FOUND)
    message(FATAL_ERROR "waybill ${installed} satisfies a request for ${version}")
  endif()
endforeach()
