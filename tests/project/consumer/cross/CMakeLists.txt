# The first program, as `tools/device` builds it for ARM: with the toolchain file, against an installed cross build.
cmake_minimum_required(VERSION 3.25)
project(shop)  # with C, as most projects have it

find_package(waybill REQUIRED COMPONENTS sqlite)

add_executable(shop ../../../../tools/examples/first_program.cpp)
target_link_libraries(shop PRIVATE waybill::sqlite SQLiteCpp nlohmann_json::nlohmann_json)

enable_testing()
add_test(NAME shop COMMAND shop)
set_tests_properties(shop PROPERTIES PASS_REGULAR_EXPRESSION Ada)
