# A subscriber needs no database's or HTTP's files. Built by run_consumer.cmake, which hides them from CMake.
cmake_minimum_required(VERSION 3.25)
project(waybill_subscriber_only LANGUAGES CXX)

find_package(waybill 0.3 REQUIRED COMPONENTS subscriber)
if(TARGET PkgConfig::WAYBILL_MYSQL OR TARGET PkgConfig::WAYBILL_POSTGRES)
  message(FATAL_ERROR "a subscriber has looked for a database's client")
endif()

add_executable(subscriber subscriber.cpp)
target_link_libraries(subscriber PRIVATE waybill::subscriber)
