#pragma once
// Helpers for creating an event and appending it to an outbox.

#include <functional>
#include <span>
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

/// Appends one event to an outbox, an Appender, a TestRelay, a Store, or a store's connection or a pointer to that. For
/// a Store it opens a connection each time, so keep one if you append often. Throws as `outbox.append()`.
template <class Outbox>
[[nodiscard]] auto append_event(Outbox&& outbox, const NewEvent& event) {
  if constexpr (requires { outbox.append(event); })
    return outbox.append(event);
  else if constexpr (requires { outbox.append(std::span(&event, 1)).front(); })
    return outbox.append(std::span(&event, 1)).front();
  else if constexpr (requires { outbox.connect(); })
    return waybill::append_event(*outbox.connect(), event);
  else if constexpr (requires { *outbox; })
    return waybill::append_event(*outbox, event);
  else
    return outbox.append(std::span(&event, 1));
}

}  // namespace waybill
