cmake_minimum_required(VERSION 3.25)
project(subscriber LANGUAGES CXX)

find_package(waybill 0.4 REQUIRED COMPONENTS subscriber)

add_executable(subscriber main.cpp)
target_link_libraries(subscriber PRIVATE waybill::subscriber)

enable_testing()
find_program(WAYBILL_COMMAND waybill DOC "The test's publisher")
add_test(NAME restart COMMAND bash ${PROJECT_SOURCE_DIR}/test.sh $<TARGET_FILE:subscriber> ${WAYBILL_COMMAND})
set_tests_properties(restart PROPERTIES TIMEOUT 300)
