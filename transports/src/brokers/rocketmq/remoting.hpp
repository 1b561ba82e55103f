#pragma once
// A client for "remoting", the request and response protocol of RocketMQ's brokers and name servers, and a cache of
// the routes that say which brokers have a topic's queues. The classes are thread-compatible and throw
// TransportError.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "brokers/client_support.hpp"
#include "brokers/rocketmq/rocketmq_wire.hpp"

namespace waybill::brokers::rocketmq {

/// Keeps connections, each made when its address is first used, with any number of requests in flight.
class RemotingClient {
 public:
  using Responses = std::map<std::uint32_t, Response>;

  explicit RemotingClient(const Settings& settings);
  ~RemotingClient();

  /// Buffers a request and returns its id.
  std::uint32_t post(const std::string& address, Request request);
  /// Sends, and waits up to `wait` for responses; may return early with none.
  [[nodiscard]] Responses exchange(Duration wait);
  /// Waits for one response, for Settings::timeout at most. Others are kept for exchange().
  [[nodiscard]] Response await(std::uint32_t id);
  [[nodiscard]] detail::SendQueue send_queue() const;

 private:
  class Connection;
  void poll_connections(Duration wait);

  const Settings& settings_;
  std::string secret_;
  Countdown next_secret_reload_{Duration{0}};
  std::map<std::string, std::unique_ptr<Connection>> connections_;
  Responses responses_;
  std::uint32_t last_id_{0};
};

/// Asks the name servers for the queues of topics, and caches the answers.
class TopicRouteCache {
 public:
  struct Entry {
    std::vector<Queue> queues{};
    std::string refusal_reason{};  ///< It says why there are no queues.
    Countdown expiry{Duration{0}};
  };

  /// Finds a name server that answers.
  TopicRouteCache(const Settings& settings, Access access);

  /// The result is valid until the next call.
  [[nodiscard]] const Entry& find(const std::string& topic);
  void forget(const std::string& topic) { entries_.erase(topic); }

 private:
  [[nodiscard]] Entry query_name_servers(const std::string& topic);

  const Settings& settings_;
  Access access_;
  std::size_t name_server_index_{0};  ///< This name server answered last.
  std::map<std::string, Entry> entries_;
};

/// A broker copies the settings of this topic when it creates one by itself.
inline constexpr const char* kAutoCreateTemplateTopic = "TBW102";

[[nodiscard]] std::unique_ptr<IProducer> connect_producer(const Settings& settings);
[[nodiscard]] std::unique_ptr<IConsumer> connect_consumer(const Settings& settings);

}  // namespace waybill::brokers::rocketmq
