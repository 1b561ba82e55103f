#pragma once
// Reads the events out of a broker's message.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/internal/checked_event.hpp"
#include "waybill/limits.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::input {

/// Names the part of an event that depends on how its message was sent, and so may differ when the same event arrives
/// again. A difference in that part alone is no conflict with the stored event.
enum class PathDependentFields {
  none,
  address,  ///< The topic, routing key or aggregate id, which brokers::add_address() has filled in.
  headers,  ///< The headers of a plain message, which may name its sender's run or attempt.
};

struct MessageEvent {
  waybill::detail::CheckedEvent event;
  PathDependentFields path_dependent_fields{PathDependentFields::none};
};

/// An aggregate's type and id.
using AggregateName = std::pair<std::string, std::string>;

/// A message, or a record in one, that gives no event.
struct Refusal {
  std::string reason{};
  AggregateName aggregate{};     ///< A part that can't be made out is empty.
  std::size_t events_before{0};  ///< Its place among the events.

  [[nodiscard]] bool has_aggregate() const noexcept { return !aggregate.first.empty() && !aggregate.second.empty(); }
};

/// Takes from `event` the aggregate, as far as a store would accept it.
[[nodiscard]] Refusal refusal_of(const NewEvent& event, std::string reason, std::size_t events_before = 0);

struct MessageContent {
  std::vector<MessageEvent> events{};  ///< All of them are within the limits.
  std::vector<Refusal> refusals{};     ///< They are in the order of the message.
};

/// Reads messages as a source's URL says. It is immutable and thread-safe.
class MessageReader {
 public:
  /// Throws ConfigError.
  MessageReader(const brokers::Broker& broker, const Url& url) : binding_(broker.binding), mapping_(broker, url) {}

  /// A CloudEvent stays what it is. Any other message becomes one event if the URL asks for that, and is otherwise read
  /// as EventReader does. MessageMapping::event_of() explains `spare_number`.
  [[nodiscard]] MessageContent read(const brokers::Message& message, std::string_view spare_number,
                                    const Limits& limits) const;
  [[nodiscard]] bool accepts_any_message() const noexcept { return mapping_.takes_any(); }

 private:
  [[nodiscard]] MessageContent read_events(const brokers::Message& message, const Limits& limits) const;

  brokers::Binding binding_;
  brokers::MessageMapping mapping_;
};

}  // namespace waybill::input
