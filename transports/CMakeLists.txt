waybill_library(transports SOURCES
  src/builtin.cpp
  src/common/event_line.cpp
  src/exec/child_process.cpp
  src/exec/exec_transport.cpp
  src/handler/handler_relay.cpp
  src/handler/handler_transport.cpp
  src/stdout/line_transport.cpp)
target_include_directories(waybill_transports PRIVATE src)
target_link_libraries(waybill_transports PUBLIC waybill::core)

if(WAYBILL_WITH_HTTP)
  find_package(CURL 7.87 REQUIRED)
  find_package(OpenSSL REQUIRED)
  target_sources(waybill_transports PRIVATE
    src/http/http_client.cpp
    src/http/http_factory.cpp
    src/http/http_message.cpp
    src/http/http_options.cpp
    src/http/http_outcome.cpp
    src/http/http_transport.cpp
    src/http/store_origin.cpp
    src/http/url_template.cpp
    src/http/webhook_signature.cpp)
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_HTTP=1)
  target_link_libraries(waybill_transports PRIVATE CURL::libcurl OpenSSL::Crypto)
endif()

if(WAYBILL_WITH_ZMQ)
  find_package(PkgConfig REQUIRED)
  pkg_search_module(WAYBILL_ZMQ REQUIRED IMPORTED_TARGET GLOBAL libzmq)
  # What both sides need, and the side of those that receive: of use without any store or relay.
  waybill_library(subscriber SOURCES
    src/zmq/ack_subscriber.cpp
    src/zmq/curve.cpp
    src/zmq/live_stream.cpp
    src/zmq/pub_subscriber.cpp
    src/zmq/subscriber.cpp
    src/zmq/subscriber_url.cpp
    src/zmq/wire.cpp
    src/zmq/zmq_api.cpp)
  target_include_directories(waybill_subscriber PRIVATE src)
  target_link_libraries(waybill_subscriber
    PUBLIC waybill::core PRIVATE PkgConfig::WAYBILL_ZMQ nlohmann_json::nlohmann_json simdjson::simdjson)
  target_sources(waybill_transports PRIVATE
    src/zmq/ack_server.cpp
    src/zmq/ack_transport.cpp
    src/zmq/doorkeeper.cpp
    src/zmq/epoch_log.cpp
    src/zmq/listener.cpp
    src/zmq/pub_transport.cpp
    src/zmq/publication.cpp
    src/zmq/publisher.cpp
    src/zmq/replay_server.cpp
    src/zmq/zmq_factory.cpp)
  target_compile_definitions(waybill_transports PRIVATE WAYBILL_WITH_ZMQ=1)
  target_link_libraries(waybill_transports PUBLIC waybill::subscriber PRIVATE PkgConfig::WAYBILL_ZMQ)
endif()
