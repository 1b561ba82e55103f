find_package(CLI11 REQUIRED)
find_package(tomlplusplus REQUIRED)
find_package(spdlog REQUIRED)

add_subdirectory(waybill)
add_subdirectory(examples)
if(WAYBILL_INSTALL)
  add_subdirectory(packaging)
endif()
