cmake_minimum_required(VERSION 3.25)
project(deliver LANGUAGES CXX)

find_package(waybill REQUIRED COMPONENTS memory)

add_executable(deliver deliver.cpp)
target_link_libraries(deliver PRIVATE waybill::memory)
