# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(transports)
waybill_sources(waybill_transports src COLD builtin connectors)
waybill_sources(waybill_transports src/common HOT event_line name_template COLD store_origin)
waybill_sources(waybill_transports src/local HOT exec_transport handler_transport line_transport COLD handler_relay)
waybill_sources(waybill_transports src/brokers
  HOT binding broker_consumer broker_transport catalog message_mapping message_template partition_position
  COLD settings)
waybill_sources(waybill_transports src/features/confined COLD allowed_destinations confined ip_address)
waybill_sources(waybill_transports src/features/setup COLD durability survey)
target_include_directories(waybill_transports PRIVATE src)
target_link_libraries(waybill_transports PUBLIC waybill::core)
if(WAYBILL_WITH_SUBSCRIPTIONS)
  waybill_sources(waybill_transports src/features/subscriptions COLD destinations subscription_manager)
else()
  waybill_sources(waybill_transports src/features/subscriptions COLD left_out)
endif()
add_subdirectory(src/sources)
if(WAYBILL_BUILD_COMMAND AND WAYBILL_WITH_HANDLERS)
  add_subdirectory(src/local/handler_pipe)
endif()
# A program can replace the list of brokers, as tests/unit/sources does, or the HTTP client, as the simulation does,
# only if that is an object of its own.
set_source_files_properties(src/brokers/catalog.cpp src/http/http_client.cpp PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)

# The switch WAYBILL_WITH_<name> for src/brokers/<name>/; by default it is on where the client's header is found. The
# library itself is not linked but loaded at first use (core/internal/shared_library.hpp).
function(waybill_broker name)
  cmake_parse_arguments(ARG "" "HEADER;PACKAGE" "HOT;COLD" ${ARGN})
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
    waybill_sources(waybill_transports src/brokers/${scheme} HOT ${ARG_HOT} COLD ${ARG_COLD})
    target_link_libraries(waybill_transports PRIVATE nlohmann_json::nlohmann_json)
    target_include_directories(waybill_transports SYSTEM PRIVATE ${WAYBILL_${name}_INCLUDE_DIR})
    set_property(SOURCE src/features/setup/durability.cpp APPEND PROPERTY COMPILE_DEFINITIONS WAYBILL_WITH_${name}=1)
  endif()
endfunction()

waybill_broker(AMQP HEADER amqp.h PACKAGE librabbitmq-dev
  HOT amqp_broker amqp_consumer amqp_read_position
  COLD amqp_connection)
waybill_broker(MQTT HEADER mqtt_protocol.h PACKAGE libmosquitto-dev
  HOT mqtt_broker mqtt_consumer mqtt_numbering mqtt_session)
waybill_broker(KAFKA HEADER librdkafka/rdkafka.h PACKAGE librdkafka-dev
  HOT kafka_broker kafka_consumer kafka_producer partition_reader
  COLD bearer_token kafka_client kafka_durability kafka_group kafka_settings)
waybill_broker(NATS HEADER nats/nats.h PACKAGE libnats-dev
  HOT nats_broker nats_consumer nats_durable_consumer nats_read_position
  COLD nats_connection nats_durability)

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
  waybill_sources(waybill_transports src/features/shaping HOT body_template field_picker shaping)
  target_include_directories(waybill_transports SYSTEM PRIVATE ${WAYBILL_MUSTACHE_INCLUDE_DIR})
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_SHAPING=1)
endif()

if(WAYBILL_WITH_HTTP)
  find_package(CURL 7.87 REQUIRED)
  find_package(OpenSSL REQUIRED)
  find_package(ZLIB REQUIRED)
  waybill_sources(waybill_transports src/http
    HOT answer_text gzip http_client http_message http_outcome http_poller http_sender http_transfer http_transport
      own_headers receive url_template webhook_signature
    COLD client_options http_factory http_options)
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_HTTP=1)
  target_link_libraries(waybill_transports PRIVATE CURL::libcurl OpenSSL::Crypto ZLIB::ZLIB)
  # It connects with libcurl.
  waybill_broker(REDIS HEADER hiredis/hiredis.h PACKAGE libhiredis-dev
    HOT redis_broker redis_connection redis_primary
    COLD redis_durability)
  # sqs: and sns:
  waybill_broker(AWS HOT aws_address aws_answer aws_broker aws_credentials aws_entry aws_producer aws_request)
  # It connects, signs and unpacks with the same libraries.
  waybill_broker(ROCKETMQ
    HOT remoting rocketmq_broker rocketmq_consumer rocketmq_producer rocketmq_wire
    COLD rocketmq_durability)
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
  waybill_sources(waybill_transports src/zmq
    HOT ack_server ack_transport epoch_log follower pub_transport publication publisher replay_server
    COLD doorkeeper listener zmq_factory)
  target_link_libraries(waybill_transports PUBLIC waybill::subscriber PRIVATE PkgConfig::WAYBILL_ZMQ)
endif()

waybill_split_hot_and_cold(waybill_transports)
waybill_own_unit(waybill_transports connector src/features/setup connector_format)
if(WAYBILL_WITH_KAFKA)
  target_sources(waybill_transports_connector PRIVATE src/brokers/kafka/last_records.cpp)
  target_compile_definitions(waybill_transports_connector PRIVATE WAYBILL_WITH_KAFKA=1)
endif()
if(WAYBILL_WITH_RECONCILE AND WAYBILL_WITH_KAFKA)
  waybill_own_unit(waybill_transports reconcile src/features/reconcile topic_arrivals topic_scan)
elseif(WAYBILL_WITH_RECONCILE)
  waybill_own_unit(waybill_transports reconcile src/features/reconcile without_kafka)
  target_compile_definitions(waybill_transports_reconcile PRIVATE WAYBILL_WITHOUT_KAFKA)
endif()
waybill_list_components(transports)
