#pragma once
// An event in one expression.

#include <string>
#include <utility>

#include "waybill/event.hpp"

namespace waybill {

/// What an event is about; events with the same key can be kept in order.
struct OrderingKey {
  std::string aggregate_type;
  std::string aggregate_id;
};

/// An event with the fields that have no default. They are checked when it is appended.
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

}  // namespace waybill
