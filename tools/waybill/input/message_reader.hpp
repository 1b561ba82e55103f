#pragma once
// The events of a broker's message, and what is kept of one that holds none.

#include <string>
#include <vector>

#include "waybill/limits.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::input {

struct MessageContent {
  std::vector<NewEvent> events{};  ///< within the limits
  std::string refusal{};           ///< of the first thing in it that is no event; empty: there is none
};

/// A CloudEvent in binary mode, or a body in any form that EventReader takes.
[[nodiscard]] MessageContent read_message(const brokers::Binding& binding, const brokers::Message& message,
                                          const Limits& limits);

/// An event whose payload is the message, as much of it as fits. The same message gives the same event.
[[nodiscard]] NewEvent unreadable_event(const brokers::Message& message, const Limits& limits);

}  // namespace waybill::input
