cmake_minimum_required(VERSION 3.25)
project(gateway LANGUAGES CXX)

find_package(waybill 0.4 REQUIRED COMPONENTS sqlite zmq mqtt)
find_package(nlohmann_json REQUIRED)

add_executable(gateway main.cpp)
target_link_libraries(gateway PRIVATE waybill::sqlite waybill::zmq waybill::mqtt nlohmann_json::nlohmann_json)

enable_testing()
add_executable(gateway_test test.cpp)
target_link_libraries(gateway_test PRIVATE waybill::sqlite waybill::zmq nlohmann_json::nlohmann_json)
add_test(NAME outage COMMAND gateway_test)
set_tests_properties(outage PROPERTIES TIMEOUT 300)
