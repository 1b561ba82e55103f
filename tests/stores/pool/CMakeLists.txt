# An application's pooled connections to MySQL. The preset `oracle` runs these tests with the other client library.
if(NOT WAYBILL_WITH_MYSQL)
  return()
endif()
waybill_test(pool QUICK LIBS waybill::backends SOURCES
  ../../support/mysql_server.cpp
  ../../support/plain_client.cpp
  session_test.cpp)

add_executable(waybill_pool_service ${PROJECT_SOURCE_DIR}/tools/examples/service/service.cpp)
waybill_target(waybill_pool_service)
waybill_test_code(waybill_pool_service)
target_link_libraries(waybill_pool_service PRIVATE waybill::backends waybill::transports nlohmann_json::nlohmann_json)
add_dependencies(waybill_pool_tests waybill_pool_service)
foreach(kind IN ITEMS mariadb mysql9)
  add_test(NAME pool.service.${kind}
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/service_test.py $<TARGET_FILE:waybill_pool_service> ${kind})
  set_tests_properties(pool.service.${kind} PROPERTIES TIMEOUT 300)
endforeach()
set_tests_properties(pool.service.mysql9 PROPERTIES LABELS mysql9)
waybill_quick(pool.service.mariadb)
