# Unit tests of code that writes and handles events, without a database. See docs/start/testing.md.
#   cmake -B build && cmake --build build && ctest --test-dir build
cmake_minimum_required(VERSION 3.25)
project(unit_test LANGUAGES CXX)

find_package(waybill 0.4 REQUIRED COMPONENTS memory)
find_package(nlohmann_json REQUIRED)
find_package(Catch2 REQUIRED)

add_executable(shop_test shop_test.cpp)
target_link_libraries(shop_test PRIVATE waybill::memory nlohmann_json::nlohmann_json Catch2::Catch2WithMain)

enable_testing()
add_test(NAME shop COMMAND shop_test)
