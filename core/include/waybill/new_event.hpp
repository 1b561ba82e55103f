#pragma once

#include <functional>
#include <string>
#include <utility>

#include "waybill/event.hpp"

namespace waybill {

/// Names the aggregate that an event is about. Events with the same key can be delivered in order.
struct OrderingKey {
  std::string aggregate_type;
  std::string aggregate_id;
};

/// Gives the id of each event that has none, such as the application's next Snowflake id.
using IdGenerator = std::function<std::int64_t()>;

/// Returns a UUIDv7, for an event that has no natural number.
[[nodiscard]] std::string new_event_no();

/// Makes an event from the fields that have no default. It checks nothing; that happens when the event is appended.
[[nodiscard]] inline NewEvent new_event(std::string event_no, OrderingKey about, std::string event_type,
                                        std::string json_payload) {
  NewEvent event;
  event.event_no = std::move(event_no);
  event.aggregate_type = std::move(about.aggregate_type);
  event.aggregate_id = std::move(about.aggregate_id);
  event.event_type = std::move(event_type);
  event.event_payload = std::move(json_payload);
  return event;
}

/// Does the same with new_event_no(). Appending the result twice is a duplicate; making it twice is not.
[[nodiscard]] inline NewEvent new_event(OrderingKey about, std::string event_type, std::string json_payload) {
  return new_event(new_event_no(), std::move(about), std::move(event_type), std::move(json_payload));
}

}  // namespace waybill
