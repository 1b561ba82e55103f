#pragma once
// This file encodes and decodes the remoting protocol of RocketMQ 4.x and 5.x, without I/O. The decoders take any
// bytes, and throw TransportError for those that are not the protocol.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers::rocketmq {

/// A server closes the connection on a longer frame.
inline constexpr std::size_t kMaxRemotingFrameBytes = std::size_t{16} << 20U;

enum class RequestCode : std::uint16_t {
  pull = 11,
  query_offset = 14,
  update_offset = 15,
  get_broker_config = 26,
  get_topic_route = 105,
  send = 310
};

enum class ResponseCode {
  success = 0,
  system_busy = 2,
  flush_disk_timeout = 10,
  slave_not_available = 11,
  flush_slave_timeout = 12,
  message_illegal = 13,
  service_not_available = 14,
  no_permission = 16,
  topic_not_exist = 17,
  pull_not_found = 19,
  pull_again = 20,
  pull_offset_moved = 21,
  query_not_found = 22,
};

using Fields = std::map<std::string, std::string>;

struct Request {
  RequestCode operation{};
  Fields fields{};
  std::string_view body{};
};

struct Response {
  std::uint32_t id{0};  ///< A response has the id of its request.
  ResponseCode code{};
  std::string remark{};
  Fields fields{};
  std::string body{};

  /// Returns the field, which must be a number.
  [[nodiscard]] std::uint64_t numeric_field(const std::string& name) const;
  /// Returns the code and the remark as text for people.
  [[nodiscard]] std::string reason() const;
};

/// Adds the fields by which access control knows the user.
void sign(Request& request, const std::string& access_key, std::string_view secret_key);
void append_frame(const Request& request, std::uint32_t id, std::string& out);
/// Cuts off the first response, and the server's own requests before it. Returns nullopt while it is incomplete.
[[nodiscard]] std::optional<Response> consume_response(std::string_view& bytes);

/// A queue is RocketMQ's partition of a topic.
struct Queue {
  std::string broker{};
  std::string address{};  ///< The address of the broker's master, or empty if there is none now.
  std::uint32_t number{0};

  bool operator==(const Queue&) const = default;
};

enum class Access : unsigned { write = 2, read = 4 };

/// Returns the queues in a name server's route, in the order that Java's client has them.
[[nodiscard]] std::vector<Queue> queues_of(std::string_view route, Access access);
/// Returns which of `count` queues Java's SelectMessageQueueByHash chooses for a string.
[[nodiscard]] std::size_t queue_of_key(std::string_view key, std::size_t count);

/// Returns whether a header could steer the broker, or is empty, so that the broker would drop it.
[[nodiscard]] bool cannot_be_property(std::string_view name, std::string_view value);
/// Encodes headers, tag and id as a message's properties. Returns nullopt if the format can't hold them.
[[nodiscard]] std::optional<std::string> properties_of(const Message& message);

struct PulledMessage {
  Message message{};
  std::uint64_t offset{0};
};

/// Cuts off the first message of a pull's body. What zlib can't unpack stays as it is.
[[nodiscard]] PulledMessage consume_pulled_message(std::string_view& bytes);

}  // namespace waybill::brokers::rocketmq
