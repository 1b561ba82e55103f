# What the portable archive has beside the command. Built only when asked for, since few systems have a static libc.
foreach(launcher waybill_launcher waybill_wheel_launcher)
  add_executable(${launcher} EXCLUDE_FROM_ALL launcher.cpp)
  waybill_target(${launcher})
  if(CMAKE_SYSTEM_PROCESSOR STREQUAL arm) # glibc for 32-bit ARM has no start file for a static PIE.
    target_link_options(${launcher} PRIVATE -static)
  else()
    target_link_options(${launcher} PRIVATE -static-pie)
  endif()
endforeach()
target_compile_definitions(waybill_wheel_launcher PRIVATE WAYBILL_FOR_WHEEL)

add_library(waybill_defaults MODULE EXCLUDE_FROM_ALL defaults.cpp)
waybill_target(waybill_defaults)
set_target_properties(waybill_defaults PROPERTIES
  OUTPUT_NAME waybill-defaults LIBRARY_OUTPUT_DIRECTORY "${CMAKE_RUNTIME_OUTPUT_DIRECTORY}")
target_link_libraries(waybill_defaults PRIVATE ${CMAKE_DL_LIBS})

add_custom_target(waybill_portable DEPENDS waybill_command waybill_launcher waybill_wheel_launcher waybill_defaults)
