# A project of its own: uses an installed waybill as any other program would. Not part of waybill's build; the test
# `consumer` runs it (run_consumer.cmake).
cmake_minimum_required(VERSION 3.25)
project(waybill_consumer LANGUAGES CXX)

find_package(waybill 0.1 REQUIRED)

add_executable(consumer main.cpp)
target_link_libraries(consumer PRIVATE waybill::core waybill::backends waybill::transports waybill::waybill)

add_executable(unit_test unit_test.cpp)
target_link_libraries(unit_test PRIVATE waybill::backends)

if(TARGET waybill::sources)
  add_executable(sources sources.cpp)
  target_link_libraries(sources PRIVATE waybill::sources)
endif()
