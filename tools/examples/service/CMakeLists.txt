cmake_minimum_required(VERSION 3.25)
project(service LANGUAGES CXX)

find_package(waybill 0.4 REQUIRED COMPONENTS mysql)
find_package(nlohmann_json REQUIRED)

add_executable(service service.cpp)
target_link_libraries(service PRIVATE waybill::mysql nlohmann_json::nlohmann_json)

enable_testing()
add_test(NAME service COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/test.sh $<TARGET_FILE:service>)
set_tests_properties(service PROPERTIES TIMEOUT 120)
