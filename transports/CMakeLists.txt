# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(transports SOURCES
  src/broker/binding.cpp
  src/broker/broker_consumer.cpp
  src/broker/broker_transport.cpp
  src/broker/catalog.cpp
  src/broker/partition_position.cpp
  src/broker/message_mapping.cpp
  src/broker/message_template.cpp
  src/broker/name_template.cpp
  src/broker/settings.cpp
  src/builtin.cpp
  src/common/event_line.cpp
  src/common/store_origin.cpp
  src/confined/allowed_destinations.cpp
  src/confined/confined.cpp
  src/confined/ip_address.cpp
  src/connectors.cpp
  src/exec/exec_transport.cpp
  src/handler/handler_relay.cpp
  src/handler/handler_transport.cpp
  src/stdout/line_transport.cpp
  src/survey.cpp
  src/broker/durability.cpp)
target_include_directories(waybill_transports PRIVATE src)
target_link_libraries(waybill_transports PUBLIC waybill::core)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_SUBSCRIPTIONS=1)
endif()
add_subdirectory(src/source)
if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_HANDLERS)
  add_subdirectory(src/handler_pipe)
endif()
# A program can replace the list of brokers, as tests/unit/sources does, or the HTTP client, as the simulation does,
# only if that is an object of its own.
set_source_files_properties(src/broker/catalog.cpp src/http/http_client.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The switch WAYBILL_WITH_<name> for src/<name>/; by default it is on where the client's header is found. The library
# itself is not linked but loaded at first use (waybill/detail/shared_library.hpp).
function(waybill_broker name)
  cmake_parse_arguments(ARG "" "HEADER;PACKAGE" "" ${ARGN})
  if(DEFINED WAYBILL_WITH_${name} AND NOT WAYBILL_WITH_${name})
    return()
  endif()
  set(found ON)
  if(ARG_HEADER)
    find_path(WAYBILL_${name}_INCLUDE_DIR ${ARG_HEADER} DOC "Where ${ARG_HEADER} is (Debian: ${ARG_PACKAGE})")
    if(NOT WAYBILL_${name}_INCLUDE_DIR)
      set(found OFF)
    endif()
  endif()
  string(TOLOWER ${name} scheme)
  if(NOT found AND WAYBILL_WITH_${name})
    message(FATAL_ERROR "WAYBILL_WITH_${name} needs ${ARG_HEADER} (Debian: ${ARG_PACKAGE})")
  elseif(NOT found)
    # Nothing is cached, so that installing the package is enough.
    message(STATUS "waybill: without ${scheme}:, which needs ${ARG_HEADER} (Debian: ${ARG_PACKAGE})")
    return()
  endif()
  option(WAYBILL_WITH_${name} "Build the transport and the consumer for ${scheme}:" ON)
  if(WAYBILL_WITH_${name})
    add_subdirectory(src/${scheme})
    target_include_directories(waybill_transports SYSTEM PRIVATE ${WAYBILL_${name}_INCLUDE_DIR})
    set_property(SOURCE src/broker/durability.cpp APPEND PROPERTY COMPILE_DEFINITIONS WAYBILL_WITH_${name}=1)
  endif()
endfunction()

waybill_broker(AMQP HEADER amqp.h PACKAGE librabbitmq-dev)
waybill_broker(MQTT HEADER mqtt_protocol.h PACKAGE libmosquitto-dev)
waybill_broker(KAFKA HEADER librdkafka/rdkafka.h PACKAGE librdkafka-dev)
waybill_broker(NATS HEADER nats/nats.h PACKAGE libnats-dev)

# As for a broker: on by default where the header is found, so that a project that builds us needs no new package.
find_path(WAYBILL_MUSTACHE_INCLUDE_DIR kainjow/mustache.hpp DOC "Kainjow Mustache (Debian: libkainjow-mustache-dev)")
if(WAYBILL_MUSTACHE_INCLUDE_DIR)
  option(WAYBILL_WITH_SHAPING "Give the transports the options fields, template and template_file" ON)
elseif(WAYBILL_WITH_SHAPING)
  message(FATAL_ERROR "WAYBILL_WITH_SHAPING needs kainjow/mustache.hpp (Debian: libkainjow-mustache-dev)")
else()
  message(STATUS "waybill: without payload shaping, which needs kainjow/mustache.hpp (Debian: libkainjow-mustache-dev)")
endif()
if(WAYBILL_WITH_SHAPING)
  target_sources(waybill_transports PRIVATE
    src/shaping/body_template.cpp
    src/shaping/field_picker.cpp
    src/shaping/shaping.cpp)
  target_include_directories(waybill_transports SYSTEM PRIVATE ${WAYBILL_MUSTACHE_INCLUDE_DIR})
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_SHAPING=1)
endif()

if(WAYBILL_WITH_HTTP)
  find_package(CURL 7.87 REQUIRED)
  find_package(OpenSSL REQUIRED)
  find_package(ZLIB REQUIRED)
  target_sources(waybill_transports PRIVATE
    src/http/answer_text.cpp
    src/http/client_options.cpp
    src/http/gzip.cpp
    src/http/http_client.cpp
    src/http/http_factory.cpp
    src/http/http_message.cpp
    src/http/http_options.cpp
    src/http/http_outcome.cpp
    src/http/http_poller.cpp
    src/http/http_sender.cpp
    src/http/http_transfer.cpp
    src/http/http_transport.cpp
    src/http/own_headers.cpp
    src/http/receive.cpp
    src/http/url_template.cpp
    src/http/webhook_signature.cpp)
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_HTTP=1)
  target_link_libraries(waybill_transports PRIVATE CURL::libcurl OpenSSL::Crypto ZLIB::ZLIB)
  waybill_broker(REDIS HEADER hiredis/hiredis.h PACKAGE libhiredis-dev)  # connects with libcurl
  waybill_broker(AWS)  # sqs: and sns:
  waybill_broker(ROCKETMQ)  # connects, signs and unpacks with the same libraries
  if(WAYBILL_WITH_ROCKETMQ)
    target_link_libraries(waybill_transports PRIVATE nlohmann_json::nlohmann_json)
  endif()
else()
  foreach(name IN ITEMS REDIS AWS ROCKETMQ)
    set(WAYBILL_WITH_${name} OFF)
    set(WAYBILL_WITH_${name} OFF PARENT_SCOPE)
  endforeach()
endif()

if(WAYBILL_WITH_ZMQ)
  find_package(PkgConfig REQUIRED)
  pkg_search_module(WAYBILL_ZMQ REQUIRED IMPORTED_TARGET GLOBAL libzmq)
  # What both sides need, and the side of those that receive: of use without any store or relay.
  waybill_library(subscriber SOURCES
    src/zmq/ack_subscriber.cpp
    src/zmq/curve.cpp
    src/zmq/gate.cpp
    src/zmq/live_stream.cpp
    src/zmq/pub_subscriber.cpp
    src/zmq/readiness.cpp
    src/zmq/stream_socket.cpp
    src/zmq/subscriber.cpp
    src/zmq/subscriber_url.cpp
    src/zmq/wire.cpp
    src/zmq/zmq_api.cpp)
  target_include_directories(waybill_subscriber PRIVATE src)
  target_link_libraries(waybill_subscriber
    PUBLIC waybill::core PRIVATE PkgConfig::WAYBILL_ZMQ nlohmann_json::nlohmann_json simdjson::simdjson)
  if(WAYBILL_ZMQ_ON_DEMAND)
    target_sources(waybill_subscriber PRIVATE src/zmq/on_demand.cpp)
  endif()
  target_sources(waybill_transports PRIVATE
    src/zmq/ack_server.cpp
    src/zmq/ack_transport.cpp
    src/zmq/doorkeeper.cpp
    src/zmq/epoch_log.cpp
    src/zmq/follower.cpp
    src/zmq/listener.cpp
    src/zmq/pub_transport.cpp
    src/zmq/publication.cpp
    src/zmq/publisher.cpp
    src/zmq/replay_server.cpp
    src/zmq/zmq_factory.cpp)
  target_link_libraries(waybill_transports PUBLIC waybill::subscriber PRIVATE PkgConfig::WAYBILL_ZMQ)
endif()

waybill_cold_sources(waybill_transports builtin confined/ connectors durability factory _group handler_relay options
  _place settings amqp_connection bearer_token doorkeeper kafka_client listener nats_connection store_origin survey)
waybill_feature_sources(waybill_transports connector src/connector_format.cpp)
if(WAYBILL_WITH_KAFKA)
  target_sources(waybill_transports_connector PRIVATE src/kafka/last_records.cpp)
  target_compile_definitions(waybill_transports_connector PRIVATE WAYBILL_WITH_KAFKA=1)
endif()
if(WAYBILL_WITH_RECONCILE AND WAYBILL_WITH_KAFKA)
  waybill_feature_sources(waybill_transports reconcile src/reconcile/topic_arrivals.cpp src/reconcile/topic_scan.cpp)
elseif(WAYBILL_WITH_RECONCILE)
  waybill_feature_sources(waybill_transports reconcile src/reconcile/without_kafka.cpp)
  set_property(SOURCE src/reconcile/without_kafka.cpp APPEND PROPERTY COMPILE_DEFINITIONS WAYBILL_WITHOUT_KAFKA)
endif()
waybill_list_components(transports)
