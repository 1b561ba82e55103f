# The client packages, and the C++ outboxes with the same vectors.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE AND WAYBILL_WITH_MYSQL AND WAYBILL_WITH_POSTGRES
    AND WAYBILL_WITH_HTTP))
  return()
endif()

function(client_test name)
  add_test(NAME clients.${name} COMMAND ${ARGN})
  set_tests_properties(clients.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900 COST 50)
endfunction()
set(vectors Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/vectors_test.py)
set(receiving Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/receiving_test.py)

find_package(SQLiteCpp REQUIRED)
add_executable(waybill_client_agent agent.cpp ../../support/plain_client.cpp ../../support/postgres_server.cpp)
waybill_target(waybill_client_agent)
waybill_test_code(waybill_client_agent)
waybill_test_headers(waybill_client_agent PRIVATE)
target_link_libraries(waybill_client_agent PRIVATE
  waybill::backends waybill::transports SQLiteCpp nlohmann_json::nlohmann_json)
add_executable(waybill_client_receiver receiver.cpp ../../unit/transports/http_server.cpp)
waybill_target(waybill_client_receiver)
waybill_test_code(waybill_client_receiver)
waybill_test_headers(waybill_client_receiver PRIVATE)
target_link_libraries(waybill_client_receiver PRIVATE waybill::backends waybill::transports SQLiteCpp)
add_executable(waybill_client_service cpp/service.cpp)
waybill_target(waybill_client_service)
waybill_test_code(waybill_client_service)
target_link_libraries(waybill_client_service PRIVATE waybill::waybill SQLiteCpp nlohmann_json::nlohmann_json)
client_test(cpp.handlers
  Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/handlers_test.py cpp $<TARGET_FILE:waybill_client_service>)
client_test(cpp.vectors ${vectors} cpp $<TARGET_FILE:waybill_client_agent>)
client_test(cpp.writers
  Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/writers_test.py cpp $<TARGET_FILE:waybill_client_agent>)
client_test(cpp.receiving
  ${receiving} cpp $<TARGET_FILE:waybill_client_agent> --receiver $<TARGET_FILE:waybill_client_receiver>)
client_test(sql Python3::Interpreter -B ${PROJECT_SOURCE_DIR}/tools/clients/generate $<TARGET_FILE:waybill_command> --check)

waybill_packages(clients)
foreach(language IN LISTS client_languages)
  set(run ${CMAKE_CURRENT_SOURCE_DIR}/${language}/run)
  add_custom_target(${language}_client_packages COMMAND ${run} fetch ${client_work}/${language})
  add_dependencies(clients_packages ${language}_client_packages)
  client_test(${language} ${run} test ${client_work}/${language})
  client_test(${language}.vectors ${vectors} ${language} ${client_work}/${language})
  client_test(${language}.receiving ${receiving} ${language} ${client_work}/${language})
  client_test(${language}.recipes ${run} offline ${client_work}/${language}
    ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/recipes_test.py ${language} ${client_work}/${language})
  foreach(subject changes deliver locks schema writers)
    client_test(${language}.${subject}
      Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/${subject}_test.py ${language} ${client_work}/${language})
  endforeach()
  if(WAYBILL_WITH_HANDLERS)
    client_test(${language}.handlers
      Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/handlers_test.py ${language} ${client_work}/${language})
  endif()
endforeach()
client_test(between_languages
  Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/between_languages_test.py $<TARGET_FILE:waybill_client_agent> ${client_work})
