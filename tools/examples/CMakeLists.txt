# first_program.cpp is built as its users would build it, by tests/project/consumer.

# An order service as a program of one's own would be: what tools/quickstart runs.
if(WAYBILL_WITH_SQLITE)
  find_package(SQLiteCpp REQUIRED)
  add_executable(waybill_example_order_service order_service.cpp)
  set_target_properties(waybill_example_order_service PROPERTIES OUTPUT_NAME order_service)
  waybill_target(waybill_example_order_service)
  waybill_quick_to_build(waybill_example_order_service)
  waybill_lightly_optimised(waybill_example_order_service)
  target_link_libraries(waybill_example_order_service PRIVATE waybill::backends SQLiteCpp nlohmann_json::nlohmann_json)

  # The first program of docs/start/embedding.md.
  add_executable(waybill_example_first_program first_program.cpp)
  waybill_target(waybill_example_first_program)
  waybill_quick_to_build(waybill_example_first_program)
  waybill_lightly_optimised(waybill_example_first_program)
  target_link_libraries(waybill_example_first_program PRIVATE waybill::backends waybill::transports SQLiteCpp
    nlohmann_json::nlohmann_json)
endif()
