# One contract for all brokers, each against a server of its own.
set(broker_server "${PROJECT_SOURCE_DIR}/tools/broker-server")
set(kinds)
foreach(broker Kafka Amqp Nats Mqtt Redis Rocketmq)
  string(TOLOWER ${broker} kind)
  string(TOUPPER ${broker} switch)
  # ThreadSanitizer does not know of threads that C11's thrd_create starts, as librdkafka's are.
  if(NOT WAYBILL_WITH_${switch} OR (kind STREQUAL "kafka" AND WAYBILL_SANITIZE MATCHES "thread"))
    continue()
  endif()
  list(APPEND kinds ${kind})
  add_test(NAME brokers.${kind} COMMAND ${broker_server} python ${CMAKE_CURRENT_SOURCE_DIR}/${kind}_test.py)
  set_tests_properties(brokers.${kind} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900 COST 200)
endforeach()

# Which answers count as a confirmation. Scripted stand-ins give them, so these tests are quick.
foreach(broker Kafka Amqp Nats Mqtt Redis Rocketmq Aws)
  string(TOLOWER ${broker} kind)
  string(TOUPPER ${broker} switch)
  if(NOT (WAYBILL_WITH_${switch} AND WAYBILL_WITH_SETUP AND WAYBILL_WITH_SUBSCRIPTIONS AND WAYBILL_WITH_RECONCILE)
     OR (kind STREQUAL "kafka" AND WAYBILL_SANITIZE MATCHES "thread"))
    continue()
  endif()
  add_test(NAME brokers.answers.${kind}
    COMMAND /usr/bin/python3 -B ${CMAKE_CURRENT_SOURCE_DIR}/answers_test.py ${broker})
  set_tests_properties(brokers.answers.${kind} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600)
  waybill_quick(brokers.answers.${kind})
endforeach()

if(WAYBILL_WITH_HTTP AND WAYBILL_WITH_ZMQ)
  add_test(NAME brokers.stream COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/stream_test.py)
  set_tests_properties(brokers.stream PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900)
endif()

# Its server, moto, is installed with the clients and runs within the test.
if(WAYBILL_WITH_AWS)
  add_test(NAME brokers.aws COMMAND ${broker_server} python ${CMAKE_CURRENT_SOURCE_DIR}/aws_test.py)
  set_tests_properties(brokers.aws PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 900 COST 100)
endif()

# tests/project/readme builds the program of docs/concepts/consuming.md, except with a sanitizer.
if(WAYBILL_WITH_NATS AND NOT WAYBILL_SANITIZE)
  set_property(TEST brokers.nats APPEND PROPERTY ENVIRONMENT "WAYBILL_SOURCE_EXAMPLE=$<TARGET_FILE:readme_consuming_1>")
endif()

if(WAYBILL_WITH_REDIS)
  set(host waybill_embedded_relay)  # of tests/trials/soak
  set_property(TEST brokers.redis APPEND PROPERTY ENVIRONMENT
    "$<$<TARGET_EXISTS:${host}>:WAYBILL_EMBEDDED_RELAY=$<TARGET_FILE:${host}>>")
endif()

if(kinds)
  waybill_packages(brokers COMMAND ${broker_server} install ${kinds} USES_TERMINAL)
endif()
