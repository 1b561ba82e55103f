#pragma once

#include <string>
#include <utility>

#include "waybill/event.hpp"

namespace waybill {

/// Names the aggregate that an event is about. Events with the same key can be delivered in order.
struct OrderingKey {
  std::string aggregate_type;
  std::string aggregate_id;
};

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

}  // namespace waybill
