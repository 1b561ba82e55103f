# Configured by ../run_examples.cmake, where pkg-config finds the other maker's client library.
cmake_minimum_required(VERSION 3.25)
project(waybill_mysql_client LANGUAGES CXX)

find_package(waybill REQUIRED)

add_executable(program ../components/schemes.cpp)
target_link_libraries(program PRIVATE waybill::${LINKED})
