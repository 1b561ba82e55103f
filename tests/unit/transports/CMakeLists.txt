waybill_test(transports QUICK LIBS waybill_manual_store waybill::backends waybill::transports nlohmann_json::nlohmann_json
  waybill_virtual_time SOURCES
  broker_answers_test.cpp
  broker_messages_test.cpp
  broker_place_test.cpp
  broker_repeat_test.cpp
  broker_window_test.cpp
  exec_transport_test.cpp
  handler_relay_test.cpp
  handler_transport_test.cpp
  handler_waits_test.cpp
  line_transport_test.cpp
  message_mapping_test.cpp
  own_store_test.cpp
  registry_test.cpp
  relay_service_test.cpp
  stop_test.cpp
  test_kit_test.cpp
  transport_contract_test.cpp
  transport_trouble_test.cpp
  typed_test.cpp
  ../../support/process.cpp)

if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_sources(waybill_transports_tests PRIVATE admin_test.cpp)
  target_compile_definitions(waybill_transports_tests PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()

if(WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_HTTP)
  target_sources(waybill_transports_tests PRIVATE subscription_manager_test.cpp)
endif()

if(WAYBILL_WITH_HTTP)
  find_package(OpenSSL REQUIRED)
  target_sources(waybill_transports_tests PRIVATE
    confined_test.cpp
    http_connect_test.cpp
    http_connection_test.cpp
    http_outcome_test.cpp
    http_secrets_test.cpp
    http_server.cpp
    http_sharing_test.cpp
    http_slow_link_test.cpp
    http_transport_test.cpp
    http_window_test.cpp)
  target_compile_definitions(waybill_transports_tests PRIVATE WAYBILL_WITH_HTTP=1)
  target_link_libraries(waybill_transports_tests PRIVATE OpenSSL::Crypto)
endif()

if(WAYBILL_WITH_HTTP AND WAYBILL_WITH_SHAPING)
  target_sources(waybill_transports_tests PRIVATE shaping_test.cpp)
endif()

if(WAYBILL_WITH_ZMQ)
  target_sources(waybill_transports_tests PRIVATE
    zmq_ack_subscriber_test.cpp
    zmq_ack_test.cpp
    zmq_ack_wire_test.cpp
    zmq_fixture.cpp
    zmq_follower_test.cpp
    zmq_guard_test.cpp
    zmq_handover_test.cpp
    zmq_held_test.cpp
    zmq_messages_test.cpp
    zmq_options_test.cpp
    zmq_pub_test.cpp
    zmq_replay_test.cpp
    zmq_slow_name_test.cpp
    zmq_sockets_test.cpp
    zmq_stream_test.cpp
    zmq_subscriber_test.cpp
    zmq_flood_test.cpp)
  target_compile_definitions(waybill_transports_tests PRIVATE WAYBILL_WITH_ZMQ=1)
  target_include_directories(waybill_transports_tests PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
  target_link_libraries(waybill_transports_tests PRIVATE PkgConfig::WAYBILL_ZMQ ${CMAKE_DL_LIBS})
endif()

if(TARGET waybill_service_link)
  target_sources(waybill_transports_tests PRIVATE service_link_test.cpp)
  target_link_libraries(waybill_transports_tests PRIVATE waybill_service_link)
endif()

if(WAYBILL_WITH_MQTT)
  target_sources(waybill_transports_tests PRIVATE mqtt_numbering_test.cpp)
endif()

if(WAYBILL_WITH_REDIS)
  find_package(CURL REQUIRED)
  target_sources(waybill_transports_tests PRIVATE broker_socket_test.cpp redis_replication_test.cpp)
  target_include_directories(waybill_transports_tests PRIVATE "${PROJECT_SOURCE_DIR}/transports/src")
  target_link_libraries(waybill_transports_tests PRIVATE CURL::libcurl)
endif()
